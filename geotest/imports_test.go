package geotest

import (
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// allowed lists the other top-level packages that each package may import. An unlisted package fails the test.
var allowed = map[string][]string{
	"geo":        {},
	"backup":     {"geo", "mirror", "broker", "configs", "admin", "internal", "node"},
	"dedupe":     {"geo"},
	"mirror":     {"geo", "dedupe"},
	"broker":     {"geo"},
	"configs":    {"geo"},
	"client":     {"geo", "dedupe"},
	"clienttest": {"geo", "admin", "configs", "node"},
	"admin":      {"geo", "mirror"},
	"internal":   {"geo", "dedupe", "mirror", "broker", "configs", "admin"},
	"node":       {"geo", "dedupe", "mirror", "broker", "configs", "admin", "internal"},
	"bench":      {"geo", "admin", "broker", "configs", "client", "node"},
	"cmd":        {"geo", "mirror", "configs", "admin", "client", "internal", "node", "bench", "backup"},
	"geotest":    {"geo", "bench"},
	"chaos":      {"geo", "admin", "client", "bench", "configs", "geotest"},
	"deploy":     {},
}

// shared lists the directories under internal that every feature may import.
var shared = []string{"geomq/internal/checkpoint", "geomq/internal/lifecycle", "geomq/internal/logs", "geomq/internal/reach"}

// feature returns the directory of the feature that a package belongs to, or "". Every directory under internal
// that is not shared is one feature, which must not import another.
func feature(path string) string {
	name, below := strings.CutPrefix(path, "geomq/internal/")
	name, _, _ = strings.Cut(name, "/")
	if dir := "geomq/internal/" + name; below && name != "dev" && !slices.Contains(shared, dir) {
		return dir
	}
	return ""
}

// private is the only package that may use nats-server's internals.
const private = "geomq/broker/private"

// foreign lists the packages that may import each third-party library.
var foreign = map[string][]string{
	"github.com/nats-io/nats-server":   {"broker"},
	"github.com/nats-io/nats.go":       {"broker", "client", "node", "internal", "chaos", "bench"},
	"github.com/hashicorp/memberlist":  {"geo"},
	"github.com/minio/minio-go":        {"backup"},
	"gopkg.in/ini":                     {"backup"},
	"go.yaml.in/yaml":                  {"configs"},
	"github.com/spf13/cobra":           {"cmd"},
	"github.com/klauspost/compress":    {"mirror", "client", "chaos", "broker"},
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
		from := top(fields[0])
		may, known := allowed[from]
		if !known {
			t.Errorf("%s is not listed in allowed", fields[0])
		}
		for _, to := range fields[1:] {
			if strings.HasPrefix(to, "geomq/") && top(to) != from && !slices.Contains(may, top(to)) {
				t.Errorf("%s imports %s", fields[0], to)
			}
			if to == "unsafe" && from == "broker" && fields[0] != private {
				t.Errorf("%s imports unsafe, which only %s may", fields[0], private)
			}
			if own := feature(fields[0]); own != "" && feature(to) != "" && feature(to) != own {
				t.Errorf("%s imports %s, which is outside its feature", fields[0], to)
			}
			if among(shared, fields[0]) != "" && feature(to) != "" {
				t.Errorf("%s is shared by all features but imports %s", fields[0], to)
			}
			for library, users := range foreign {
				if strings.HasPrefix(to, library) && !slices.Contains(users, from) {
					t.Errorf("%s imports %s, which only %v may", fields[0], to, users)
				}
			}
		}
	}
}

func top(path string) string {
	if path == "geomq/client/clienttest" { // it links the server, which package client must not
		return "clienttest"
	}
	if path == "geomq/internal/dev" { // it starts nodes, which a feature must not
		return "node"
	}
	first, _, _ := strings.Cut(strings.TrimPrefix(path, "geomq/"), "/")
	return first
}

// among returns the directory in dirs that contains the package, or "".
func among(dirs []string, path string) string {
	at := slices.IndexFunc(dirs, func(f string) bool { return path == f || strings.HasPrefix(path, f+"/") })
	if at < 0 {
		return ""
	}
	return dirs[at]
}
