package node

import (
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"geomq/internal/feature/groups"
)

// infrastructure lists the packages below internal/feature that keep no state for applications on top of logs.
var infrastructure = strings.Fields(`
	alerts broadcast controllog delayed/machine export failover groups/legacy ha/master ha/placement migrate natslink profiles queues
	recovery recovery/machine replication rocketmq rocketmq/remoting sequences`)

func TestEveryFeatureIsRegistered(t *testing.T) {
	matrix, err := os.ReadFile("../internal/service/lifecycle/doc.go")
	if err != nil {
		t.Fatal(err)
	}
	c := &components{groups: &groups.Coordinator{}}
	known := slices.Clone(infrastructure)
	for _, f := range c.features(nil, nil) {
		typ := reflect.TypeOf(f)
		if typ.Kind() == reflect.Pointer {
			typ = typ.Elem()
		}
		known = append(known, strings.TrimPrefix(typ.PkgPath(), "geomq/internal/feature/"))
		if !strings.Contains(string(matrix), `"`+f.Name()+`"`) {
			t.Errorf("internal/service/lifecycle/doc.go does not cover %s", f.Name())
		}
	}
	err = fs.WalkDir(os.DirFS("../internal/feature"), ".", func(path string, _ os.DirEntry, err error) error {
		if dir := filepath.ToSlash(filepath.Dir(path)); filepath.Ext(path) == ".go" && dir != "." && !slices.Contains(known, dir) {
			t.Errorf("internal/feature/%s: implement lifecycle.Feature and add it to components.features, or list it as infrastructure", dir)
			known = append(known, dir)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
