package testkit

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// layers lists the layers from the bottom up. A package belongs to the layer with the longest directory that contains it.
// It may import its own layer, the layers sys and geo (which sys may not import), and the layers in imports.
var layers = []struct{ name, dirs, imports string }{
	{"sys", "internal/sys", ""},
	{"geo", "geo", ""},
	{"chunk", "geo/chunk", ""},
	{"configs", "configs", ""},
	{"dedupe", "dedupe", ""},
	{"mirror", "mirror", "chunk dedupe"},
	{"broker", "broker", "chunk dedupe"},
	{"client", "client internal/logbatch internal/logstream", "dedupe"},
	{"api", "internal/admin/api", "mirror"},
	{"admin", "internal/admin", "api mirror"},
	{"service", "internal/node/service", "api broker configs dedupe mirror"},
	{"feature", "internal/node/replication internal/node/availability internal/node/messaging internal/node/operations", "api broker chunk configs dedupe mirror service"},
	{"node", "internal/node", "admin api broker configs dedupe feature mirror service"},
	{"tool", "internal/tool", "admin api broker client configs feature mirror node service"},
	{"clienttest", "client/clienttest", "admin api configs node tool"},
	{"cmd", "cmd", "admin api client configs feature mirror node tool"},
	{"testbase", "internal/testkit/must internal/testkit/natstest", ""},
	{"test", "test internal/testkit", "api admin client configs testbase tool"},
	{"deploy", "deploy", ""},
}

// exceptions lists the imports that the layers do not allow.
var exceptions = []string{
	"broker/store/storetest imports internal/testkit/must",         // only tests use it
	"broker/upgrade/patches imports mirror",                        // earlier releases stored its frames
	"internal/node/service/peers imports internal/admin/apiclient", // it connects features to other nodes
	"internal/node/messaging/rocketmq imports client",              // it is a client of the broker
}

// private is the only package that may use nats-server's internals.
const private = "geomq/broker/server/private"

// privateUsers lists the packages that may import private. Each owns one kind of the server's state, and the other packages go
// through them.
var privateUsers = []string{
	"geomq/broker/access",              // the connection of a rejected client
	"geomq/broker/server/backpressure", // the buffers of connections and queues
	"geomq/broker/consume/cursors",     // the checks of a consumer's settings
	"geomq/broker/server/embedded",     // the server and its accounts
	"geomq/broker/log/gate",            // subscriptions, while embedded starts the server
	"geomq/broker/log/snapshot",        // the stores of clients' streams
	"geomq/broker/server/jsapi",        // local answers to requests of the JetStream API
}

// foreign lists the layers that may import each third-party library.
var foreign = map[string][]string{
	"github.com/nats-io/nats-server":   {"broker", "testbase"},
	"github.com/nats-io/nats.go":       {"broker", "client", "node", "service", "feature", "test", "testbase", "tool"},
	"github.com/hashicorp/memberlist":  {"geo"},
	"github.com/minio/minio-go":        {"tool"},
	"gopkg.in/ini":                     {"tool"},
	"go.etcd.io/raft":                  {"broker"},
	"go.yaml.in/yaml":                  {"configs"},
	"github.com/spf13/cobra":           {"cmd"},
	"github.com/klauspost/compress":    {"chunk", "mirror", "tool", "test", "broker"},
	"github.com/prometheus/client":     {"admin"},
	"github.com/nats-io/nats.go/micro": {},
}

func TestDependenciesPointInward(t *testing.T) {
	out, err := exec.Command("go", "list", "-f", `{{.ImportPath}} {{join .Imports " "}}`, "geomq/...").Output()
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(out)) {
		fields := strings.Fields(line)
		from := fields[0]
		fromLayer, _ := layerOf(from)
		if fromLayer == "" {
			t.Errorf("%s belongs to no layer", from)
		}
		for _, to := range fields[1:] {
			if rule := brokenRule(from, to); rule != "" {
				t.Errorf("%s imports %s, but %s", from, to, rule)
			}
		}
	}
}

// brokenRule returns the rule that forbids package from to import package to, or "".
func brokenRule(from, to string) string {
	fromLayer, allowed := layerOf(from)
	if to == "unsafe" && fromLayer == "broker" && from != private {
		return "only " + private + " may"
	}
	for library, users := range foreign {
		if strings.HasPrefix(to, library) && !slices.Contains(users, fromLayer) {
			return fmt.Sprintf("only the layers %v may", users)
		}
	}
	edge := strings.TrimPrefix(from, "geomq/") + " imports " + strings.TrimPrefix(to, "geomq/")
	if !strings.HasPrefix(to, "geomq/") || slices.Contains(exceptions, edge) {
		return ""
	}

	toLayer, _ := layerOf(to)
	switch {
	case to == private && !slices.Contains(privateUsers, from):
		return fmt.Sprintf("only %v may", privateUsers)
	case fromLayer == "feature" && toLayer == "feature" && featureOf(to) != featureOf(from):
		return "a feature must not import another feature"
	case !slices.Contains(allowed, toLayer):
		return fmt.Sprintf("the layer %s may import only %v", fromLayer, allowed)
	}
	return ""
}

// layerOf returns the layer of a package, and the layers that the package may import.
func layerOf(path string) (name string, allowed []string) {
	longest := 0
	for _, layer := range layers {
		for dir := range strings.FieldsSeq(layer.dirs) {
			if strings.HasPrefix(path+"/", "geomq/"+dir+"/") && len(dir) > longest {
				longest = len(dir)
				name = layer.name
				allowed = append(strings.Fields(layer.imports), layer.name, "sys")
				if name != "sys" {
					allowed = append(allowed, "geo")
				}
			}
		}
	}
	return name, allowed
}

// featureOf returns the directory of the feature to which a package belongs, such as "messaging/groups".
func featureOf(path string) string {
	dirs := strings.Split(strings.TrimPrefix(path, "geomq/internal/node/"), "/")
	return strings.Join(dirs[:min(len(dirs), 2)], "/")
}
