// Package containers runs the image, the Compose file and the Helm chart in real containers.
//
//	.ci/full containers
//
// Each test is a shell script in the directory scenarios, because it repeats the commands of the manual. The script
// sandbox runs it in new network, mount, PID, IPC and cgroup namespaces without a route out, so all of its processes,
// addresses and firewall rules end with it. That needs root and cgroup v1.
//
// The Kubernetes API server, etcd, the controllers and Helm are real. worker.py stands in for the scheduler, the kubelet,
// kube-proxy, DNS and load balancers; docs/kubernetes.md lists what that leaves untested.
package containers
