package node

import (
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"geomq/configs"
	"geomq/node/groups"
)

// infrastructure lists the packages below node that keep no state for applications on top of logs, or are part
// of a feature in their parent directory.
var infrastructure = strings.Fields(`
	alerts backups broadcast confirms controllog copies deletions dev directory doctor ends entries events fetches gate
	groups/positions groups/repeats handover identity lead leafs lifecycle logs marks master master/election natslink
	opening peers queues reach regions regions/places regions/votes replicas replicas/tuning requests retired rivals
	space status steps taking unreplicated`)

func TestEveryFeatureIsRegistered(t *testing.T) {
	matrix, err := os.ReadFile("../docs/design/lifecycle.md")
	if err != nil {
		t.Fatal(err)
	}
	n := &Node{cfg: &configs.Config{}, groups: &groups.Coordinator{}}
	registerFeatures(n)
	known := slices.Clone(infrastructure)
	for _, f := range n.features.Features {
		known = append(known, strings.TrimPrefix(reflect.TypeOf(f).PkgPath(), "geomq/node/"))
		if !strings.Contains(string(matrix), "`"+f.Name()+"`") {
			t.Errorf("docs/design/lifecycle.md does not cover %s", f.Name())
		}
	}
	err = filepath.WalkDir(".", func(path string, _ os.DirEntry, err error) error {
		if dir := filepath.ToSlash(filepath.Dir(path)); filepath.Ext(path) == ".go" && dir != "." && !slices.Contains(known, dir) {
			t.Errorf("node/%s: implement lifecycle.Feature and add it to registerFeatures, or list the package as infrastructure", dir)
			known = append(known, dir)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
