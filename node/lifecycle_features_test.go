package node

import (
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"geomq/configs"
	"geomq/internal/groups"
)

// infrastructure lists the packages below internal that keep no state for applications on top of logs, or are part
// of a feature in their parent directory.
var infrastructure = strings.Fields(`
	broadcast checkpoint checkpoint/ends control/controllog control/events dev directory doctor export
	failover failover/membership failover/votes groups/fetches groups/positions groups/repeats
	ha/copies ha/handover ha/master ha/master/election identity lifecycle logadmin/entries logadmin/queues logadmin/retired
	logs logs/deletions logs/gate logs/lead logs/requests logs/space logs/steps migrate peers reach recovery recovery/duplicates
	replication replication/confirms replication/natslink replication/tuning replication/unreplicated
	status status/alerts status/leafs`)

func TestEveryFeatureIsRegistered(t *testing.T) {
	matrix, err := os.ReadFile("../docs/design/lifecycle.md")
	if err != nil {
		t.Fatal(err)
	}
	n := &Node{cfg: &configs.Config{}, groups: &groups.Coordinator{}}
	registerFeatures(n)
	known := slices.Clone(infrastructure)
	for _, f := range n.features.Features {
		known = append(known, strings.TrimPrefix(reflect.TypeOf(f).PkgPath(), "geomq/internal/"))
		if !strings.Contains(string(matrix), "`"+f.Name()+"`") {
			t.Errorf("docs/design/lifecycle.md does not cover %s", f.Name())
		}
	}
	err = fs.WalkDir(os.DirFS("../internal"), ".", func(path string, _ os.DirEntry, err error) error {
		if dir := filepath.ToSlash(filepath.Dir(path)); filepath.Ext(path) == ".go" && dir != "." && !slices.Contains(known, dir) {
			t.Errorf("internal/%s: implement lifecycle.Feature and add it to registerFeatures, or list the package as infrastructure", dir)
			known = append(known, dir)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
