//go:build slow && lint

package lint

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"helm.sh/helm/v4/pkg/chart/common"
	"helm.sh/helm/v4/pkg/chart/common/util"
	"helm.sh/helm/v4/pkg/chart/v2/lint"
	"helm.sh/helm/v4/pkg/chart/v2/lint/support"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	"helm.sh/helm/v4/pkg/engine"
	"k8s.io/apimachinery/pkg/util/yaml"
	sigs "sigs.k8s.io/yaml"
)

const chart = "../helm/geomq"

// object is a Kubernetes object.
type object map[string]any

func (o object) String() string { return fmt.Sprint(o["kind"], " ", o.metadata()["name"]) }

func (o object) metadata() map[string]any { return o["metadata"].(map[string]any) }

// rendered returns the output of `helm template`.
func rendered(values map[string]any) ([]object, error) { return renderedAs(values, true) }

// renderedAs renders the chart for an installation, or else for an upgrade.
func renderedAs(values map[string]any, install bool) (all []object, err error) {
	c, err := loader.LoadDir(chart)
	if err != nil {
		return nil, err
	}
	release := common.ReleaseOptions{Name: "2026", Namespace: "geomq", Revision: 1, IsInstall: install, IsUpgrade: !install}
	cluster := *common.DefaultCapabilities
	cluster.KubeVersion = common.KubeVersion{Version: "v1.30.0", Major: "1", Minor: "30"} // that of the schemas
	with, err := util.ToRenderValues(c, values, release, &cluster)
	if err != nil {
		return nil, err
	}
	files, err := engine.Render(c, with)
	if err != nil {
		return nil, err
	}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if filepath.Ext(name) != ".yaml" {
			continue
		}
		for each := yaml.NewYAMLOrJSONDecoder(bytes.NewReader([]byte(files[name])), 4096); ; {
			var o object
			if err := each.Decode(&o); errors.Is(err, io.EOF) {
				break
			} else if err != nil {
				return nil, errors.New(name + ": " + err.Error() + "\n" + files[name])
			}
			if o != nil {
				all = append(all, o)
			}
		}
	}
	return all, nil
}

func parsed(t *testing.T, text string) (values map[string]any) {
	t.Helper()
	if err := sigs.UnmarshalStrict([]byte(text), &values); err != nil {
		t.Fatal(err)
	}
	return values
}

// releases are realistic chart values.
var releases = map[string]string{
	"a region": `{regions: [us-east], run: {us-east: {brokers: 1}}, certificate: {secret: cert}, gossip: {secret: key}, gateways: {certificateSecret: edge}}`,
	"a region of three that others reach": `
regions: [us-east, eu-west, ap-south]
run: {us-east: {brokers: 3, addresses: [us-east-1.example.com, us-east-2.example.com, 198.51.100.7]}}
join: ["eu-west-1.example.com:7946"]
loadBalancer: {enabled: true, annotations: {example.com/kind: internal}}
image: {repository: registry.example.com/geomq, tag: "1.2", pullSecrets: [pull]}
config: {status: {tolerance: 10s}, broker: {max_store: 90GiB}}
storage: {class: fast}
logs: [{name: ORDERS, topics: [orders.>], confirm: {regions: 1, timeout: 1s, fallback: async}}]
monitoring: {enabled: true, certificateSecret: scraper, labels: {release: prometheus}}`,
	"names that YAML takes for other types": `
regions: ["no", "null"]
witnesses: ["y"]
run: {"no": {brokers: 3}, "null": {brokers: 1}, "y": {brokers: 1}}
image: {pullSecrets: ["on"]}
storage: {class: "123", size: "1000000000"}
gossip: {secret: "off"}
certificate: {secret: "true"}
monitoring: {enabled: true, certificateSecret: "yes"}`,
	"RocketMQ": `
regions: [us-east]
witnesses: ["y"]
run: {us-east: {brokers: 1, addresses: [us-east-1.example.com]}, "y": {brokers: 1, addresses: [198.51.100.7]}}
loadBalancer: {enabled: true}
rocketmq: {enabled: true, secret: keys, accessKeys: [{key: orders-app}], networks: {us-east: [10.1.0.0/16]}}`,
	"users, pod settings, network restrictions and backups to S3": `
regions: [us-east]
run: {us-east: {brokers: 1, addresses: [198.51.100.7]}}
users: {file: "{unlisted: allow, users: [{name: gateway, certificate: CN=gateway, admin: view, forwards_logins: true}]}"}
nodeSelector: {disk: ssd}
tolerations: [{key: dedicated, operator: Exists}]
priorityClassName: high
podAnnotations: {example.com/owner: shop}
extraEnv: [{name: TZ, value: UTC}]
extraVolumes: [{name: roots, configMap: {name: roots}}]
extraVolumeMounts: [{name: roots, mountPath: /roots}]
loadBalancer: {enabled: true, separateUDP: true, sourceRanges: [198.51.100.0/24]}
networkPolicy: {enabled: true, clients: [{podSelector: {}}], nodes: [{ipBlock: {cidr: 203.0.113.0/24}}], admin: [{namespaceSelector: {}}]}
backup: {enabled: true, address: "s3://backups/geomq", secret: login, serviceAccountName: archiver, extraEnv: [{name: AWS_REGION, value: eu-west-1}]}`,
	"backups to a volume": `
regions: [us-east]
witnesses: ["y"]
run: {us-east: {brokers: 3}, "y": {brokers: 1}}
users: {secret: people}
networkPolicy: {enabled: true}
backup: {enabled: true, address: /backups, claim: archive, keep: 0, secret: login}`,
	"platform settings": `
regions: [us-east, eu-west]
run:
  us-east:
    brokers: 1
    addresses: [{host: us-east-1.example.com, ports: {nats: 443}, annotations: {example.com/subnet: b}}]
join: ["[2001:db8::7]:7946"]
loadBalancer: {enabled: true, udp: false, class: example.com/nlb, externalTrafficPolicy: Local, annotations: {example.com/subnet: a}}
certificate: {secret: cert, caSecret: roots, caKey: root.pem}
config: {gateway: {home_after: 1m}}
topologySpreadConstraints: [{maxSkew: 1, topologyKey: rack, whenUnsatisfiable: DoNotSchedule}]
disruptionBudget: {maxUnavailable: 0}
podLabels: {team: shop}
serviceAccountName: brokers
userID: platform
monitoring: {enabled: true, certificateSecret: scraper}`,
	"a switch to TLS": `
regions: [us-east]
run: {us-east: {brokers: 1}}
config: {insecure: true, tls: {optional: true, verify: false}}
backup: {enabled: true, address: "s3://backups/geomq", certificateSecret: archiver}`,
	"a restore": `
regions: [us-east]
run: {us-east: {brokers: 3, restore: [--rejoin]}}
backup: {address: "s3://backups/geomq", secret: login}`,
	"a witness": `
regions: [shanghai, hangzhou]
witnesses: [office]
run: {office: {brokers: 1, addresses: ["2001:db8::7"]}}
join: ["shanghai-1.example.com:7946"]`,
	"all for a trial, without certificates": `
regions: [us-east, eu-west]
witnesses: [office]
run: {us-east: {brokers: 3}, eu-west: {brokers: 1}, office: {brokers: 1}}
apart: preferred
gateway: false
config: {insecure: true}
certificate: {crt: "", key: "", ca: ""}
monitoring: {enabled: true}`,
}

// certified adds certificates and a gossip key to values, and returns a directory that has both as a pod sees them.
func certified(t *testing.T, values map[string]any) (dir string) {
	t.Helper()
	dir = t.TempDir()
	hosts := "*.no.geomq.svc,*.null.geomq.svc,*.y.geomq.svc,*.us-east.geomq.svc,us-east-clients.geomq.svc,us-east-1.example.com,us-east-2.example.com,198.51.100.7,2001:db8::7"
	if out, err := geomq(t, "cert", "tls", "--dir", dir, "--host", hosts); err != nil {
		t.Fatal(out)
	}
	write(t, filepath.Join(dir, "gossip.key"), "MDEyMzQ1Njc4OWFiY2RlZg==\n")
	write(t, filepath.Join(dir, "orders-app"), "secret\n")
	write(t, filepath.Join(dir, "users.yaml"), "users: [{name: ann, certificate: CN=ann, admin: admin}]\n")
	if _, set := values["gossip"]; !set {
		values["gossip"] = map[string]any{"key": read(t, filepath.Join(dir, "gossip.key"))}
	}
	if _, set := values["gateways"]; !set {
		values["gateways"] = map[string]any{"certificateSecret": "edge"}
	}
	if _, set := values["certificate"]; !set {
		values["certificate"] = map[string]any{
			"crt": read(t, filepath.Join(dir, "tls.crt")), "key": read(t, filepath.Join(dir, "tls.key")), "ca": read(t, filepath.Join(dir, "ca.crt")),
		}
	}
	return dir
}

// Every release must be valid for Kubernetes and produce valid node configurations.
func TestSlowChartRendersValidManifests(t *testing.T) {
	t.Setenv("POD_IP", "10.0.0.7")
	for name, text := range releases {
		t.Run(name, func(t *testing.T) {
			values := parsed(t, text)
			dir := certified(t, values)
			for _, m := range lint.RunAll(chart, values, "geomq").Messages {
				if m.Severity > support.InfoSev {
					t.Error(m)
				}
			}
			all, err := rendered(values)
			if err != nil {
				t.Fatal(err)
			}
			for _, o := range all {
				if data, _ := o["stringData"].(map[string]any); data["users.yaml"] != nil {
					write(t, filepath.Join(dir, "users.yaml"), data["users.yaml"].(string))
				}
			}
			nodes := 0
			for _, o := range all {
				if err := validate(o); err != nil {
					t.Errorf("%s: %v", o, err)
				}
				if o["kind"] != "ConfigMap" {
					continue
				}
				for file, config := range o["data"].(map[string]any) {
					nodes++
					if region := parsed(t, config.(string))["region"]; region != o.metadata()["labels"].(map[string]any)["geomq/region"] {
						t.Errorf("%s is for the region %#v", file, region)
					}
					path := filepath.Join(dir, file)
					write(t, path, strings.ReplaceAll(config.(string), "/etc/geomq-rocketmq", dir))
					check := []string{"config", "check", path}
					if strings.HasSuffix(file, "-gateway.yaml") {
						check = []string{"gateway", "--check", "-c", path}
					}
					if out, err := geomq(t, check...); err != nil {
						t.Errorf("%s\n%s", out, config)
					}
				}
			}
			if nodes == 0 {
				t.Error("there is no configuration")
			}
		})
	}
}

// TestSlowPodsStayReachable: the Service keeps a pod whose gateway has failed over, and gossip announces the pod's
// own address, which DNS may not have yet after a restart.
func TestSlowPodsStayReachable(t *testing.T) {
	all, err := rendered(parsed(t, releases["a region"]))
	if err != nil {
		t.Fatal(err)
	}
	text, err := sigs.Marshal(all)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"path: /readyz?gateway=true", "fieldPath: status.podIP", "[${POD_IP}]:7946"} {
		if !strings.Contains(string(text), want) {
			t.Errorf("the release does not contain %s", want)
		}
	}
}

// The alerts must equal those in deploy/prometheus.
func TestSlowChartAlertsMatchPrometheusRules(t *testing.T) {
	values := parsed(t, releases["a region of three that others reach"])
	certified(t, values)
	all, err := rendered(values)
	if err != nil {
		t.Fatal(err)
	}
	i := slices.IndexFunc(all, func(o object) bool { return o["kind"] == "PrometheusRule" })
	if i < 0 {
		t.Fatal("found none")
	}
	is, err := sigs.Marshal(all[i]["spec"])
	if err != nil {
		t.Fatal(err)
	}
	want, err := sigs.Marshal(parsed(t, read(t, "../prometheus/geomq.yml")))
	if err != nil || !bytes.Equal(is, want) {
		t.Errorf("the chart has other alerts than deploy/prometheus: %v\n%s", err, is)
	}
}

// The chart and the Compose file must use the image that deploy/release builds.
func TestSlowImageTagMatchesVersion(t *testing.T) {
	version := strings.TrimSpace(read(t, "../../VERSION"))
	about := parsed(t, read(t, chart+"/Chart.yaml"))
	if about["version"] != version || about["appVersion"] != version {
		t.Errorf("the chart is %v with geomq %v, and VERSION says %s", about["version"], about["appVersion"], version)
	}
	for name, s := range project(t).Services {
		if s.Image != "geomq:"+version {
			t.Errorf("%s has the image %s, and VERSION says %s", name, s.Image, version)
		}
	}
}

// These values would produce a deployment that starts but does not work.
func TestSlowChartRejectsInvalidValues(t *testing.T) {
	const one, secrets = "regions: [us-east], run: {us-east: {brokers: 3}}, ", "certificate: {secret: a}, gossip: {secret: b}, "
	const public = "regions: [us-east], run: {us-east: {brokers: 1, addresses: [a.example.com]}}, "
	for text, says := range map[string]string{
		one + "gossip: {secret: b}":                                                      "there is no certificate",
		one + "certificate: {secret: a}":                                                 "there is no gossip key",
		one + "gossip: {secret: b}, certificate: {crt: text}":                            "needs certificate.key",
		secrets + one + "gateway: true":                                                  "gateways.certificateSecret is empty",
		secrets + one + "monitoring: {enabled: true}":                                    "monitoring.certificateSecret is empty",
		secrets + one + "backup: {enabled: true, address: 's3://b', secret: aws}":        "backup.certificateSecret is empty",
		secrets + "regions: [us-east]":                                                   "run is empty",
		secrets + "regions: [us-east], run: {us-east: {brokers: 2}}":                     "brokers",
		secrets + "regions: [us-east], run: {us-east: {brokers: 1, addresses: [a, b]}}":  "has 1 brokers and 2 addresses",
		secrets + "regions: [us-east], run: {us-west: {brokers: 1}}":                     "us-west is neither in regions nor in witnesses",
		secrets + one + "image: {tag: 0.4.0}":                                            "upgrade to 0.5.0",
		secrets + "regions: [US East]":                                                   "regions",
		secrets + one + "logs: [{name: A, topics: [a], confirm: {regions: 1}}]":          "is in only 0 besides each origin",
		secrets + one + "logs: [{name: A, confirm: {regions: 0, fallback: x}}]":          "fallback",
		secrets + one + "storge: {size: 1Gi}":                                            "storge",
		secrets + one + "loadBalancer: {enabled: true}":                                  "no addresses",
		secrets + "regions: [us-east, eu-west], run: {us-east: {brokers: 1}}":            "join is empty",
		secrets + one + "rocketmq: {enabled: true}":                                      "rocketmq.accessKeys is empty",
		secrets + one + "rocketmq: {enabled: true, accessKeys: [{key: a}]}":              "rocketmq.secret is empty",
		secrets + one + "backup: {enabled: true, address: /backups}":                     "backup.address must be",
		secrets + one + "users: {secret: a}, backup: {enabled: true, address: 's3://b'}": "backup.secret is empty",
		secrets + one + "loadBalancer: {sourceRanges: [everyone]}":                       "sourceRanges",
		secrets + public + "loadBalancer: {separateUDP: true}":                           "needs IP addresses",
		secrets + public + "networkPolicy: {enabled: true}":                              "networkPolicy.nodes is empty",
		secrets + public + "loadBalancer: {type: NodePort}":                              "needs ports.nats",
		secrets + "regions: [a], run: {a: {brokers: 1, addresses: ['a:4222']}}":          "has a port",
		secrets + "regions: [a], run: {a: {brokers: 1, restore: [--rejoin]}}":            "needs backup.address",
		secrets + "witnesses: [office], run: {office: {brokers: 3}}":                     "a witness is one node",
	} {
		values := parsed(t, "{"+text+"}")
		if _, err := rendered(values); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestSlowChartRequiresAUserForNewGateways(t *testing.T) {
	const people = "users: [{name: ann, certificate: CN=ann, admin: admin}"
	for _, c := range []struct {
		change           string
		install, refused bool
	}{
		{"{}", true, true},
		{"users: {file: 'unlisted: allow'}", true, true},
		{"{}", false, false},
		{"users: {file: '" + people + ", {name: edge, certificate: CN=edge, admin: view, forwards_logins: true}]'}", true, false},
		{"users: {secret: people}", true, false},
		{"gateways: {replicas: 0}", true, false},
		{"config: {insecure: true, tls: {optional: true}}", true, false},
		{"{certificate: {secret: ''}, config: {insecure: true}}", true, false},
	} {
		values := parsed(t, releases["a region"])
		values["users"] = map[string]any{"file": people + "]"}
		maps.Copy(values, parsed(t, c.change))
		_, err := renderedAs(values, c.install)
		refused := err != nil && strings.Contains(err.Error(), "geomq user add gateway")
		if refused != c.refused || (err != nil && !refused) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
