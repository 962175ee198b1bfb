package testkit

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// layers lists the layers from the bottom up. A package belongs to the layer with the longest directory that contains it.
// It may import its own layer, the first layer, and the layers in imports.
var layers = []struct{ name, dirs, imports string }{
	{"base", "geo internal/base", ""},
	{"dedupe", "dedupe", ""},
	{"configs", "configs", ""},
	{"broker", "broker internal/broker", ""},
	{"mirror", "mirror", "dedupe"},
	{"client", "client", "dedupe"},
	{"api", "internal/admin/api", "mirror"},
	{"admin", "internal/admin", "api mirror"},
	{"service", "internal/service", "api broker configs dedupe mirror"},
	{"feature", "internal/feature", "api broker configs dedupe mirror service"},
	{"node", "node", "api admin broker configs feature mirror service"},
	{"backup", "backup", "api admin broker feature mirror service"},
	{"tool", "internal/tool", "api admin backup broker client configs feature mirror node service"},
	{"clienttest", "client/clienttest", "api admin configs node tool"},
	{"cmd", "cmd", "api admin backup client configs feature mirror node tool"},
	{"testbase", "internal/testkit/must internal/testkit/natstest", ""},
	{"test", "test internal/testkit", "api admin client configs tool"},
	{"deploy", "deploy", ""},
}

// exceptions lists the imports that the layers do not allow.
var exceptions = []string{
	"internal/service/peers imports internal/admin/apiclient", // it connects features to other nodes
	"internal/feature/rocketmq imports client",                // it is a client of the broker
}

// private is the only package that may use nats-server's internals.
const private = "geomq/internal/broker/private"

// privateUsers lists the packages that may import private. Each owns one kind of the server's state, and the other packages go
// through them.
var privateUsers = []string{
	"geomq/internal/broker/datadir",           // files of a stopped server
	"geomq/internal/broker/access",            // the connection of a rejected client
	"geomq/internal/broker/backpressure",      // the buffers of connections and queues
	"geomq/internal/broker/blocks",            // block files
	"geomq/internal/broker/cluster",           // Raft groups
	"geomq/internal/broker/consumers",         // consumers
	"geomq/internal/broker/consumers/cursors", // the store from which cursors read
	"geomq/internal/broker/consumers/driver",  // the types that both drivers use
	"geomq/internal/broker/consumers/legacy",  // the JetStream consumers of groups
	"geomq/internal/broker/embedded",          // the server and its accounts
	"geomq/internal/broker/gate",              // subscriptions, while embedded starts the server
	"geomq/internal/broker/jsapi",             // local answers to requests of the JetStream API
	"geomq/internal/broker/storage",           // the entries of logs
}

// foreign lists the layers that may import each third-party library.
var foreign = map[string][]string{
	"github.com/nats-io/nats-server":   {"broker", "testbase"},
	"github.com/nats-io/nats.go":       {"broker", "client", "node", "service", "feature", "test", "testbase", "tool"},
	"github.com/hashicorp/memberlist":  {"base"},
	"github.com/minio/minio-go":        {"backup"},
	"gopkg.in/ini":                     {"backup"},
	"go.yaml.in/yaml":                  {"configs"},
	"github.com/spf13/cobra":           {"cmd"},
	"github.com/klauspost/compress":    {"mirror", "client", "test", "broker"},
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
	case fromLayer == "feature" && toLayer == "feature" && !strings.HasPrefix(to, from+"/"):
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
				allowed = append(strings.Fields(layer.imports), layer.name, layers[0].name)
			}
		}
	}
	return name, allowed
}
