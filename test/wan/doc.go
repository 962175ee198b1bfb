// Package wan tests deployments from geomq init on a network that carries real packets (package netlab). The nodes use TLS and
// default settings, and run without privileges. The tests need Linux with BBR, and root.
//
//	.ci/full wan
//	go test -tags slow,lab,wan -v -parallel 2 ./test/wan
//
// The second command also prints the measurements of docs/lag.md. Loss is random, in both directions, and a path's queue holds
// one round trip unless a test says otherwise. Utilization is the bytes of replicated message bodies, divided by the path's rate
// of IP packets, so headers limit it to about 95 %.
package wan
