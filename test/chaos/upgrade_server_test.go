//go:build slow && release

package chaos

import (
	"debug/buildinfo"
	"fmt"
	"os/exec"
	"path/filepath"
	"testing"

	"geomq/internal/testkit"
)

// Nodes change one at a time from the nats-server of go.mod to that of release.mod and back, while producers and a group run.
func TestSlowRollingChangeOfServerVersion(t *testing.T) {
	newer := filepath.Join(t.TempDir(), "geomq")
	build := exec.Command("../../deploy/with-release-server", "go", "build", "-o", newer, "geomq/cmd/geomq")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build with release.mod: %v\n%s", err, out)
	}
	if version := embeddedServer(t, newer); version == embeddedServer(t, testkit.Binary(t)) {
		t.Fatalf("both binaries have nats-server %s", version)
	}
	for _, brokers := range []int{1, 3} {
		t.Run(fmt.Sprint(brokers, " brokers"), func(t *testing.T) {
			r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}, Brokers: map[string]int{"us-east": brokers}})
			load := StartWorkload(t, r, 300, testkit.Seed(t))
			work := runningGroup(t, r)
			var away []outage
			for _, run := range []program{programOf(newer), testkit.Start} {
				for _, s := range r.sites {
					away = append(away, r.switchBinary(t, load, s, run))
					checkCommands(t, newer, s.Admin)
				}
			}
			if account := checkConverged(t, r, load); account.Lost.Len() > 0 || account.Ledger > 0 {
				t.Errorf("I1: %d acknowledged messages were lost and %d are in a ledger", account.Lost.Len(), account.Ledger)
			}
			work.check(t, away...)
		})
	}
}

// embeddedServer returns the version of nats-server in a binary.
func embeddedServer(t *testing.T, binary string) string {
	info, err := buildinfo.ReadFile(binary)
	if err != nil {
		t.Fatal(err)
	}
	for _, module := range info.Deps {
		if module.Path == "github.com/nats-io/nats-server/v2" {
			return module.Version
		}
	}
	t.Fatalf("%s has no nats-server", binary)
	return ""
}
