package node

import (
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"geomq/internal/node/messaging/groups"
)

// infrastructure lists the packages in the feature directories that keep no state for applications on top of logs.
var infrastructure = strings.Fields(`
	replication replication/controllog replication/natslink replication/recovery replication/recovery/machine
	availability/failover availability/master availability/placement
	messaging/broadcast messaging/delayed/machine messaging/queues messaging/rocketmq
	messaging/rocketmq/remoting messaging/sequences
	operations/alerts operations/export operations/migrate operations/retention`)

func TestEveryFeatureIsRegistered(t *testing.T) {
	matrix, err := os.ReadFile("service/lifecycle/doc.go")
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
		known = append(known, strings.TrimPrefix(typ.PkgPath(), "geomq/internal/node/"))
		if !strings.Contains(string(matrix), `"`+f.Name()+`"`) {
			t.Errorf("internal/node/service/lifecycle/doc.go does not cover %s", f.Name())
		}
	}
	err = fs.WalkDir(os.DirFS("."), ".", func(path string, _ os.DirEntry, err error) error {
		if path == "service" {
			return fs.SkipDir
		}
		if dir := filepath.ToSlash(filepath.Dir(path)); filepath.Ext(path) == ".go" && dir != "." && !slices.Contains(known, dir) {
			t.Errorf("internal/node/%s: implement lifecycle.Feature and add it to components.features, or list it as infrastructure", dir)
			known = append(known, dir)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
