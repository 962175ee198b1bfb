//go:build slow && lint

package lint

import (
	"cmp"
	"encoding/json"
	"maps"
	"regexp"
	"strings"
	"testing"
)

// manifests returns the JSON of each rendered object by kind and name.
func manifests(t *testing.T, values map[string]any) map[string]string {
	t.Helper()
	all, err := rendered(values)
	if err != nil {
		t.Fatal(err)
	}
	texts := map[string]string{}
	for _, o := range all {
		text, err := json.Marshal(o)
		if err != nil {
			t.Fatal(err)
		}
		texts[o.String()] = string(text)
	}
	return texts
}

func TestSlowChartOptionsReachManifests(t *testing.T) {
	values := parsed(t, releases["users, pod settings, network restrictions and backups to S3"])
	certified(t, values)
	all := manifests(t, values)
	for name, wants := range map[string][]string{
		"StatefulSet us-east":        {`"disk":"ssd"`, "dedicated", `"high"`, "example.com/owner", `"TZ"`, `"/roots"`, `{"name":"roots"}`, "2026-geomq-users", "GEOMQ_WATCH_CONFIG"},
		"ConfigMap us-east":          {"users_file: users.yaml"},
		"Secret 2026-geomq-users":    {"unlisted: allow"},
		"Service us-east-1":          {"198.51.100.0/24", "198.51.100.7", "4222"},
		"Service us-east-1-udp":      {"198.51.100.0/24", "198.51.100.7", `"ports":[{"name":"gossip-udp","port":7946,"protocol":"UDP"}]`},
		"NetworkPolicy 2026":         {"203.0.113.0/24", "4223", "namespaceSelector"},
		"CronJob us-east-backup":     {`["backup","s3://backups/geomq","--region=us-east","--keep=14"]`, "https://us-east-1.us-east.geomq.svc:8300", "GEOMQ_CERT", "login", "archiver", `"activeDeadlineSeconds":82800`, "AWS_REGION"},
		"Deployment us-east-gateway": {`"preStop":{"sleep":{"seconds":5}}`},
	} {
		for _, want := range wants {
			if !strings.Contains(all[name], want) {
				t.Errorf("%s does not contain %s: %s", name, want, all[name])
			}
		}
	}
	if strings.Contains(all["Service us-east-1"], "UDP") {
		t.Error("the TCP Service has a UDP port")
	}
}

func TestSlowChartPlatformSettingsReachManifests(t *testing.T) {
	values := parsed(t, releases["platform settings"])
	certified(t, values)
	all := manifests(t, values)
	pod := []string{`"team":"shop"`, `"serviceAccountName":"brokers"`, `{"key":"root.pem","path":"ca.crt"}`, `"us-east"}},"maxSkew":1`}
	for name, wants := range map[string][]string{
		"StatefulSet us-east":         pod,
		"Deployment us-east-gateway":  pod,
		"ConfigMap us-east":           {"nats: us-east-1.example.com:443", "https://[2001:db8::7]:8300", `\nhome_after: 1m`},
		"Service us-east-1":           {`"port":443,"targetPort":4222`, `"example.com/subnet":"b"`, "example.com/nlb", "Local"},
		"PodDisruptionBudget us-east": {`"maxUnavailable":0`},
		"ServiceMonitor 2026":         {`"honorLabels":true`, `{"key":"root.pem","name":"roots"}`, `"keySecret":{"key":"tls.key","name":"scraper"}`},
	} {
		for _, want := range wants {
			if !strings.Contains(all[name], want) {
				t.Errorf("%s does not contain %s: %s", name, want, all[name])
			}
		}
	}
	for name, unwanted := range map[string]string{"Service us-east-1": "UDP", "StatefulSet us-east": "runAsUser"} {
		if strings.Contains(all[name], unwanted) {
			t.Errorf("%s contains %s", name, unwanted)
		}
	}
}

func TestSlowChartListsItsUsersUnlessItWasGivenSome(t *testing.T) {
	values := parsed(t, releases["a switch to TLS"])
	certified(t, values)
	all := manifests(t, values)
	for name, wants := range map[string][]string{
		"Secret 2026-geomq-users": {"unlisted: allow", "CN=operator, admin: admin", "CN=backup, admin: admin", "CN=prometheus, admin: view", "CN=gateway, admin: view"},
		"ConfigMap us-east":       {"users_file: users.yaml", "client_cert_optional: true", `\n  optional: true\n  backend_cert`},
		"CronJob us-east-backup":  {`{"key":"tls.key","path":"tls.key"}],"name":"archiver"`},
	} {
		for _, want := range wants {
			if !strings.Contains(all[name], want) {
				t.Errorf("%s does not contain %s: %s", name, want, all[name])
			}
		}
	}
	maps.Copy(values, parsed(t, "users: {secret: people}"))
	if secret, generated := manifests(t, values)["Secret 2026-geomq-users"]; generated {
		t.Errorf("a release with its own users has %s", secret)
	}
}

func TestSlowChartGatewaysGetNoSecretsOfNodes(t *testing.T) {
	want := `[{"name":"configuration","projected":{"defaultMode":288,"sources":[` +
		`{"configMap":{"items":[{"key":"us-east-gateway.yaml","path":"us-east-gateway.yaml"}],"name":"us-east"}},` +
		`{"secret":{"items":[{"key":"tls.crt","path":"tls.crt"},{"key":"tls.key","path":"tls.key"}],"name":"edge"}},` +
		`{"secret":{"items":[{"key":"ca.crt","path":"ca.crt"}],"name":"2026-geomq"}}]}}]`
	values := parsed(t, releases["RocketMQ"])
	certified(t, values)
	if pods := manifests(t, values)["Deployment us-east-gateway"]; !strings.Contains(pods, `"volumes":`+want) {
		t.Errorf("the gateways' volumes are not %s: %s", want, pods)
	}
}

func TestSlowChartMemoryRequestIsTheDefaultBudget(t *testing.T) {
	limit := regexp.MustCompile(`memory:\\n +limit: (\w+)`)
	for change, want := range map[string]string{
		"{}":                                     "2Gi",
		"resources: {requests: {memory: 1500M}}": "1500MB",
		"resources: {requests: {memory: 3000000000}}": "3000000000B",
		"resources: {limits: {memory: 4Gi}}":          "",
		"config: {memory: {limit: 1GiB}}":             "1GiB",
	} {
		values := parsed(t, releases["a region"])
		maps.Copy(values, parsed(t, change))
		got := ""
		if match := limit.FindStringSubmatch(manifests(t, values)["ConfigMap us-east"]); match != nil {
			got = match[1]
		}
		if got != want {
			t.Errorf("%s: memory.limit is %q, want %q", change, got, want)
		}
	}
}

func TestSlowChartRestartsOnlyForChangesThatCannotBeReloaded(t *testing.T) {
	pods := func(change string) string {
		values := parsed(t, `
regions: [us-east]
run: {us-east: {brokers: 1}}
certificate: {crt: a, key: a, ca: a}
gossip: {key: a}
users: {file: 'users: [{name: a, forwards_logins: true}]'}
gateways: {certificateSecret: a}
rocketmq: {enabled: true, secret: keys, accessKeys: [{key: a}]}`)
		maps.Copy(values, parsed(t, change))
		return manifests(t, values)["StatefulSet us-east"]
	}
	restarts := map[string]bool{
		"users: {file: 'users: [{name: b, forwards_logins: true}]'}": false,
		"gossip: {key: b}":                                                          false,
		"certificate: {crt: b, key: b, ca: a}":                                      false,
		"logs: [{name: A, topics: [a]}, {name: B, topics: [b]}]":                    false,
		"rocketmq: {enabled: true, secret: keys, accessKeys: [{key: a}, {key: b}]}": false,
		"config: {scrub: {rate: 1MiB}}":                                             false,
		"config: {scrub: {rate: 0}}":                                                true,
		"certificate: {crt: a, key: a, ca: b}":                                      false,
	}
	// The reference lists the options of both kinds, and its own test compares it with the code.
	rows := regexp.MustCompile(`(?m)^\| (reload|restart) \| (.*) \|$`).FindAllStringSubmatch(read(t, "../../docs/reference.md"), -1)
	if len(rows) != 2 {
		t.Fatalf("the reference has %d rows of reloadable options", len(rows))
	}
	booleans := map[string]string{"insecure": "true", "tls.verify": "false", "gateway.elsewhere": "false"} // the schema checks their type
	for _, row := range rows {
		for option := range strings.SplitSeq(strings.ReplaceAll(row[2], "`", ""), ", ") {
			if section, key, nested := strings.Cut(option, "."); !nested {
				restarts["config: {"+option+": "+cmp.Or(booleans[option], "{changed: 1}")+"}"] = row[1] == "restart"
			} else if section != "logs[]" {
				restarts["config: {"+section+": {"+key+": "+cmp.Or(booleans[option], "7")+"}}"] = row[1] == "restart"
			}
		}
	}
	before := pods("{}")
	for change, want := range restarts {
		if got := pods(change) != before; got != want {
			t.Errorf("%s: restarts is %v", change, got)
		}
	}
}
