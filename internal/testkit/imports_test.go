package testkit

import (
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// allowed lists the other layers that each layer may import. Every layer may import "base". A package in an unlisted
// layer fails the test.
var allowed = map[string][]string{
	"base":       {},
	"geo":        {},
	"backup":     {"geo", "mirror", "broker", "configs", "admin", "shared", "feature", "node"},
	"dedupe":     {"geo"},
	"mirror":     {"geo", "dedupe"},
	"broker":     {"geo"},
	"configs":    {"geo"},
	"client":     {"geo", "dedupe"},
	"clienttest": {"geo", "admin", "configs", "node", "lab", "dev"},
	"admin":      {"geo", "mirror"},
	"shared":     {"geo", "dedupe", "mirror", "broker", "configs", "admin"},
	"feature":    {"geo", "dedupe", "mirror", "broker", "configs", "admin", "shared"},
	"protocol":   {"geo", "configs", "admin", "client"},
	"node":       {"geo", "dedupe", "mirror", "broker", "configs", "admin", "shared", "feature", "protocol"},
	"bench":      {"geo", "admin", "broker", "configs", "client", "node", "lab", "dev"},
	"lab":        {"geo", "configs"},
	"drill":      {"geo", "admin", "client", "protocol"},
	"dev":        {"geo", "admin", "broker", "configs", "node", "lab"},
	"cmd":        {"geo", "mirror", "configs", "admin", "client", "feature", "node", "dev", "bench", "backup", "drill"},
	"testkit":    {"geo", "configs", "lab"},
	"test":       {"geo", "admin", "client", "lab", "configs", "testkit"},
	"deploy":     {},
}

// layers assigns directories to layers. Any other package under internal is a feature, and the layer of the remaining
// packages is their top-level directory.
var layers = map[string][]string{
	"base":       {"internal/base/jserr", "internal/base/sys"},
	"shared":     {"internal/service/checkpoint", "internal/service/diskspace", "internal/service/diskstall", "internal/service/integrity", "internal/service/lifecycle", "internal/service/logs", "internal/service/peers"},
	"clienttest": {"client/clienttest"},         // it links the server, which package client must not
	"dev":        {"internal/tool/dev"},         // it starts nodes, which a feature must not
	"protocol":   {"internal/feature/rocketmq"}, // a client of the broker, which a feature is not
	"bench":      {"internal/tool/bench"},
	"lab":        {"internal/tool/lab"},
	"drill":      {"internal/tool/drill"},
	"testkit":    {"internal/testkit"},
}

// private is the only package that may use nats-server's internals.
const private = "geomq/internal/broker/private"

// privateUsers lists the packages that may import private. Each owns one kind of the server's state, and the other packages go
// through them.
var privateUsers = []string{
	"geomq/internal/broker/datadir",   // files of a stopped server
	"geomq/internal/broker/access",    // the connection of a rejected client
	"geomq/internal/broker/blocks",    // block files
	"geomq/internal/broker/cluster",   // Raft groups
	"geomq/internal/broker/consumers", // consumers
	"geomq/internal/broker/embedded",  // the server and its accounts
	"geomq/internal/broker/gate",      // subscriptions, while embedded starts the server
	"geomq/internal/broker/jsapi",     // local answers to requests of the JetStream API
	"geomq/internal/broker/storage",   // the entries of logs
}

// foreign lists the packages that may import each third-party library.
var foreign = map[string][]string{
	"github.com/nats-io/nats-server":   {"broker"},
	"github.com/nats-io/nats.go":       {"broker", "client", "node", "shared", "feature", "protocol", "test", "bench", "drill"},
	"github.com/hashicorp/memberlist":  {"geo"},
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
		from := layer(fields[0])
		may, known := allowed[from]
		if !known {
			t.Errorf("%s is not listed in allowed", fields[0])
		}
		for _, to := range fields[1:] {
			if strings.HasPrefix(to, "geomq/") && layer(to) != from && layer(to) != "base" && !slices.Contains(may, layer(to)) {
				t.Errorf("%s imports %s", fields[0], to)
			}
			if to == private && !slices.Contains(privateUsers, fields[0]) {
				t.Errorf("%s imports %s, which only %v may", fields[0], private, privateUsers)
			}
			if to == "unsafe" && from == "broker" && fields[0] != private {
				t.Errorf("%s imports unsafe, which only %s may", fields[0], private)
			}
			if from == "feature" && strings.HasPrefix(to, "geomq/") && layer(to) == from && !strings.HasPrefix(to, fields[0]+"/") {
				t.Errorf("%s imports another feature, %s", fields[0], to)
			}
			for library, users := range foreign {
				if strings.HasPrefix(to, library) && !slices.Contains(users, from) {
					t.Errorf("%s imports %s, which only %v may", fields[0], to, users)
				}
			}
		}
	}
}

func layer(path string) string {
	path = strings.TrimPrefix(path, "geomq/")
	for name, dirs := range layers {
		if slices.ContainsFunc(dirs, func(dir string) bool { return strings.HasPrefix(path+"/", dir+"/") }) {
			return name
		}
	}
	top, _, _ := strings.Cut(path, "/")
	if top == "internal" {
		return "feature"
	}
	return top
}
