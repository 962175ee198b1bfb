"""Stands in for a Kubernetes worker machine, for the namespace geomq. It runs in the sandbox's directory.

It runs pods with podman and reports their status, so that the real controllers drive rollouts. It follows a pod's image,
arguments, variables, user, memory limit, volumes, readiness probe, preStop command and grace period. The containers of a job
run one after another, and other pods have one container. A pod's output is in POD.log. While the file POD.lost exists, the pod
is cut off and killed as if its machine had failed.

It also answers DNS queries, and routes Services to their EndpointSlices. A load balancer is called SERVICE.lb.test.
"""

import base64
import http.client
import itertools
import json
import os
import re
import socket
import ssl
import subprocess
import threading
import time
import urllib.request
from pathlib import Path
from typing import Any

Object = dict[str, Any]

MACHINE = "10.77.255.1"
API_PORT = 6443
TOKEN = Path("tokens").read_text().split(",")[0]
API = http.client.HTTPSConnection(MACHINE, API_PORT, timeout=60, context=ssl.create_default_context(cafile="api/apiserver.crt"))
API_LOCK = threading.Lock()  # all threads share the connection
PROBE_TLS = ssl._create_unverified_context()  # the kubelet does not verify certificates either


def now() -> str:
    return time.strftime("%FT%TZ", time.gmtime())


def execute(*command: str) -> int:
    """Runs a command whose failure is harmless, such as killing a container that has just exited."""
    return subprocess.run(command, capture_output=True, check=False).returncode


def request(method: str, path: str, body: Object | None = None) -> Object:
    group = "apis/discovery.k8s.io" if path.startswith("endpointslices") else "api"
    content_type = "application/merge-patch+json" if method == "PATCH" else "application/json"
    headers = {"Authorization": f"Bearer {TOKEN}", "Content-Type": content_type}
    data = json.dumps(body).encode() if body else None
    with API_LOCK:
        API.request(method, f"/{group}/v1/namespaces/geomq/{path}", data, headers)
        response = API.getresponse()
        result: Object = json.load(response)
    if response.status >= 300:
        raise RuntimeError(f"{method} {path}: {result['message']}")
    return result


class Cluster:
    """Caches the namespace's objects by kind and name. Other threads may read it during a refresh."""

    def __init__(self) -> None:
        self.objects: dict[str, dict[str, Object]] = {}

    def refresh(self) -> None:
        # Pods come first, so the objects that were created for a pod are never missing.
        for kind in ("pods", "services", "endpointslices", "secrets", "configmaps", "persistentvolumeclaims"):
            items = request("GET", f"{kind}?labelSelector=owner!=helm")["items"]
            self.objects[kind] = {item["metadata"]["name"]: item for item in items}

    def secret(self, name: str) -> dict[str, bytes]:
        return {key: base64.b64decode(value) for key, value in self.objects["secrets"][name]["data"].items()}

    def config_map(self, name: str) -> dict[str, bytes]:
        return {key: value.encode() for key, value in self.objects["configmaps"][name]["data"].items()}


class Volumes:
    """Keeps the directories of one pod's volumes."""

    def __init__(self, cluster: Cluster, pod: Object) -> None:
        self.cluster = cluster
        self.pod = pod
        self.group: int = pod["spec"]["securityContext"]["fsGroup"]
        self.paths: dict[str, Path] = {}
        self.written: dict[Path, dict[str, bytes]] = {}

    def sync(self) -> None:
        for volume in self.pod["spec"]["volumes"]:
            path = Path("volumes", self.pod["metadata"]["uid"], volume["name"])
            if claim := volume.get("persistentVolumeClaim"):
                path = Path("volumes", self.cluster.objects["persistentvolumeclaims"][claim["claimName"]]["metadata"]["uid"])
            if spec := volume.get("projected") or volume.get("secret"):
                files: dict[str, bytes] = {}
                for source in spec.get("sources", [volume]):
                    files |= self.read(source)
                self.project(path, files, spec["defaultMode"])
            elif not path.exists():
                self.format(path)
            self.paths[volume["name"]] = path.absolute()

    def format(self, path: Path) -> None:
        for directory in (path, path / "lost+found"):
            directory.mkdir(parents=True)
            os.chown(directory, 0, self.group)
            directory.chmod(0o2775)

    def read(self, source: Object) -> dict[str, bytes]:
        if "serviceAccountToken" in source:
            account = self.pod["spec"]["serviceAccountName"]
            return {"token": request("POST", f"serviceaccounts/{account}/token", {"spec": {}})["status"]["token"].encode()}
        if "downwardAPI" in source:  # only a service account's volume has this source
            return {"namespace": b"geomq"}
        if reference := source.get("secret"):
            data = self.cluster.secret(reference.get("name") or reference["secretName"])
        else:
            reference = source["configMap"]
            data = self.cluster.config_map(reference["name"])
        if "items" in reference:
            return {item["path"]: data[item["key"]] for item in reference["items"]}
        return data

    def project(self, path: Path, files: dict[str, bytes], mode: int) -> None:
        """Replaces all files at once through the link ..data, as the kubelet does."""
        if self.written.get(path) == files:
            return
        version = path / f"..{time.time_ns()}"
        version.mkdir(parents=True)
        for name, content in files.items():
            (version / name).write_bytes(content)
            (version / name).chmod(mode)
            os.chown(version / name, 0, self.group)
            if not (path / name).is_symlink():
                (path / name).symlink_to(f"..data/{name}")
        (path / "..new").symlink_to(version.name)
        (path / "..new").rename(path / "..data")
        self.written[path] = files


class Pod:
    """Runs one pod, in a thread of its own."""

    def __init__(self, cluster: Cluster, pod: Object, number: int) -> None:
        self.cluster = cluster
        self.name: str = pod["metadata"]["name"]
        self.uid: str = pod["metadata"]["uid"]
        self.spec: Object = pod["spec"]
        self.ip = f"10.77.0.{number}"
        self.mac = f"02:00:00:00:00:{number:02x}"  # fixed, so that ARP caches stay valid after a restart
        self.volumes = Volumes(cluster, pod)
        self.ready = False
        self.failed_probes = 0
        self.cut_off = False  # set by the main thread once the firewall drops the pod's packets

    def run(self) -> None:
        request("POST", f"pods/{self.name}/binding", {"metadata": {"name": self.name}, "target": {"name": "local"}})
        self.volumes.sync()
        self.report("Running")
        if self.spec["restartPolicy"] == "Never":
            codes = [self.start(container).wait() for container in self.spec["containers"]]
            self.report("Failed" if any(codes) else "Succeeded")
            return
        (container,) = self.spec["containers"]
        while not self.deleted():
            if not self.cut_off:
                self.supervise(container)
            time.sleep(1)
        request("DELETE", f"pods/{self.name}", {"gracePeriodSeconds": 0, "preconditions": {"uid": self.uid}})

    def supervise(self, container: Object) -> None:
        """Starts a container, and returns when it has exited."""
        process = self.start(container)
        next_probe = 0.0
        while process.poll() is None:
            if self.cut_off:
                execute("podman", "kill", self.name)
                process.wait()
            elif self.deleted():
                self.stop(container)
                process.wait()
            elif time.monotonic() >= next_probe:
                next_probe = time.monotonic() + container["readinessProbe"]["periodSeconds"]
                self.volumes.sync()
                self.probe(container)
            time.sleep(0.5)
        self.log(f"exited {process.returncode}")
        self.set_ready(False)

    def start(self, container: Object) -> subprocess.Popen[bytes]:
        user = self.spec["securityContext"]
        env = self.environment(container)
        command = ["podman", "run", "--rm", f"--name={self.name}", f"--user={user['runAsUser']}:{user['runAsGroup']}"]
        command += ["--network=pods", f"--hostname={self.name}", f"--ip={self.ip}", f"--mac-address={self.mac}"]
        command += ["--image-volume=ignore", "--read-only", "--read-only-tmpfs=false", "--cap-drop=all", "--security-opt=no-new-privileges"]
        if limit := container["resources"].get("limits", {}).get("memory"):
            command.append(f"--memory={limit.rstrip('i')}")
        command += [f"--env={name}={value}" for name, value in env.items()]
        for mount in container["volumeMounts"]:
            access = "ro" if mount.get("readOnly") else "rw"
            command.append(f"--volume={self.volumes.paths[mount['name']]}:{mount['mountPath']}:{access}")
        command.append(container["image"])
        command += [re.sub(r"\$\((\w+)\)", lambda match: env[match[1]], arg) for arg in container["args"]]
        return self.spawn(command)

    def environment(self, container: Object) -> dict[str, str]:
        env = {"KUBERNETES_SERVICE_HOST": MACHINE, "KUBERNETES_SERVICE_PORT": str(API_PORT)}
        for source in container.get("envFrom", []):
            env |= {name: value.decode() for name, value in self.cluster.secret(source["secretRef"]["name"]).items()}
        fields = {"metadata.name": self.name, "status.podIP": self.ip}
        for variable in container.get("env", []):
            env[variable["name"]] = variable.get("value") or fields[variable["valueFrom"]["fieldRef"]["fieldPath"]]
        return env

    def stop(self, container: Object) -> None:
        self.log("stopping")
        deadline = time.monotonic() + self.spec["terminationGracePeriodSeconds"]
        if hook := container.get("lifecycle", {}).get("preStop"):
            if "sleep" in hook:
                time.sleep(hook["sleep"]["seconds"])
            else:
                code = self.spawn(["podman", "exec", self.name, *hook["exec"]["command"]]).wait()
                self.log(f"preStop {code}")
        remaining = max(0, int(deadline - time.monotonic()))
        execute("podman", "stop", f"--time={remaining}", self.name)

    def probe(self, container: Object) -> None:
        probe = container["readinessProbe"]
        get = probe["httpGet"]
        ports = {port["name"]: port["containerPort"] for port in container["ports"]}
        url = f"{get['scheme'].lower()}://{self.ip}:{ports[get['port']]}{get['path']}"
        try:
            urllib.request.urlopen(url, context=PROBE_TLS, timeout=probe["timeoutSeconds"]).close()
        except OSError:
            self.failed_probes += 1
            if self.failed_probes >= probe["failureThreshold"]:
                self.set_ready(False)
        else:
            self.failed_probes = 0
            self.set_ready(True)

    def set_ready(self, ready: bool) -> None:
        if ready != self.ready:
            self.ready = ready
            self.report("Running")

    def report(self, phase: str) -> None:
        self.log("ready" if self.ready else phase)
        condition = {"type": "Ready", "status": str(self.ready), "lastTransitionTime": now()}
        status = {"phase": phase, "podIP": self.ip, "podIPs": [{"ip": self.ip}], "conditions": [condition]}
        request("PATCH", f"pods/{self.name}/status", {"status": status})

    def deleted(self) -> bool:
        metadata = self.cluster.objects["pods"].get(self.name, {}).get("metadata", {})
        return metadata.get("uid") != self.uid or "deletionTimestamp" in metadata

    def spawn(self, command: list[str]) -> subprocess.Popen[bytes]:
        with open(f"{self.name}.log", "a") as log:
            return subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def log(self, event: str) -> None:
        print(f"{now()} {self.name} {event}\n", end="")  # one write, so that the lines of threads do not mix


class Network:
    """Implements Services with nftables and a DNS server."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.names: dict[str, str] = {}
        self.applied = ""

    def sync(self, lost: list[str]) -> None:
        """Applies the current Services, and drops all packets from the addresses in lost."""
        names: dict[str, str] = {}
        rules: list[str] = []
        for name, service in self.cluster.objects["services"].items():
            spec = service["spec"]
            address = spec["clusterIP"]
            if address == "None":
                for endpoint, _ in self.endpoints(name, spec["ports"][0]["name"]):
                    names[f"{endpoint['targetRef']['name']}.{name}.geomq.svc"] = endpoint["addresses"][0]
                continue
            if spec["type"] == "LoadBalancer":
                address = address.replace("10.77.1.", "10.77.2.")
                names[f"{name}.lb.test"] = address
                if not service["status"]["loadBalancer"]:
                    request("PATCH", f"services/{name}/status", {"status": {"loadBalancer": {"ingress": [{"ip": address}]}}})
            names[f"{name}.geomq.svc"] = address
            for port in spec["ports"]:
                rules += self.forward(name, port, address, port["port"])
                if spec["type"] == "NodePort":
                    rules += self.forward(name, port, MACHINE, port["nodePort"])
        self.apply(rules, lost)
        self.names = names

    def endpoints(self, service: str, port_name: str) -> list[tuple[Object, int]]:
        """Returns the ready endpoints of a port, or else those that still serve while they terminate."""
        found = []
        for part in self.cluster.objects["endpointslices"].values():
            ports = {port["name"]: port["port"] for port in part["ports"] or []}
            if part["metadata"]["labels"]["kubernetes.io/service-name"] == service and port_name in ports:
                found += [(endpoint, ports[port_name]) for endpoint in part["endpoints"] or []]
        ready = [(endpoint, port) for endpoint, port in found if endpoint["conditions"]["ready"]]
        return ready or [(endpoint, port) for endpoint, port in found if endpoint["conditions"]["serving"]]

    def forward(self, service: str, port: Object, address: str, number: int) -> list[str]:
        """Returns the rules that send a connection to a random endpoint, or else to a closed port."""
        match = f"ip daddr {address} {port['protocol'].lower()} dport {number}"
        endpoints = self.endpoints(service, port["name"])
        rules = []
        for i, (endpoint, target) in enumerate(endpoints):
            rules.append(f"{match} numgen random mod {len(endpoints) - i} 0 dnat to {endpoint['addresses'][0]}:{target};")
        return [*rules, f"{match} dnat to {MACHINE}:1;"]

    def apply(self, rules: list[str], lost: list[str]) -> None:
        forwards = " ".join(rules)
        drops = " ".join(f"ip saddr {address} drop;" for address in lost)
        table = f"""
            table ip services
            delete table ip services
            table ip services {{
                chain lost {{ type filter hook prerouting priority -300; {drops} }}
                chain prerouting {{ type nat hook prerouting priority -110; {forwards} }}
                chain output {{ type nat hook output priority -110; {forwards} }}
                chain postrouting {{ type nat hook postrouting priority 90; ct status dnat masquerade; }}
            }}
        """
        if table != self.applied:
            subprocess.run(["nft", "-f", "-"], input=table, text=True, check=True)
            execute("conntrack", "-D", "-p", "udp")  # otherwise gossip would keep going to deleted pods
            self.applied = table

    def serve_dns(self) -> None:
        server = socket.socket(type=socket.SOCK_DGRAM)
        server.bind((MACHINE, 53))
        while True:
            query, client = server.recvfrom(1500)
            server.sendto(self.answer(query), client)

    def answer(self, query: bytes) -> bytes:
        header_size = 12
        labels = []
        end = header_size
        while length := query[end]:
            labels.append(query[end + 1 : end + 1 + length].decode())
            end += 1 + length
        address = self.names.get(".".join(labels))
        wants_ipv4 = query[end + 2] == 1
        record = b""
        if address and wants_ipv4:
            record = b"\xc0\x0c\0\1\0\1\0\0\0\5\0\4" + socket.inet_aton(address)  # the question's name, IN A, for 5 s
        flags = b"\x85\x80" if address else b"\x85\x83"  # NOERROR or NXDOMAIN
        counts = bytes([0, 1, 0, bool(record), 0, 0, 0, 0])
        return query[:2] + flags + counts + query[header_size : end + 5] + record


def main() -> None:
    cluster = Cluster()
    network = Network(cluster)
    threading.Thread(target=network.serve_dns, daemon=True).start()
    pods: dict[str, Pod] = {}
    numbers = itertools.count(10)  # each pod gets a new address
    while True:
        cluster.refresh()
        for manifest in cluster.objects["pods"].values():
            if manifest["metadata"]["uid"] not in pods:
                pod = Pod(cluster, manifest, next(numbers))
                pods[pod.uid] = pod
                threading.Thread(target=pod.run, daemon=True).start()
        lost = [pod for pod in pods.values() if Path(f"{pod.name}.lost").exists()]
        network.sync([pod.ip for pod in lost])
        for pod in pods.values():
            pod.cut_off = pod in lost
        time.sleep(1)


if __name__ == "__main__":
    main()
