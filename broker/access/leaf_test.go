package access

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestEveryInternalNamespaceIsDeniedToLeafNodes(t *testing.T) {
	namespace := regexp.MustCompile(`"geomq\.([\w-]+)\.`)
	known := append([]string{"confirm", "fetch"}, internalNamespaces...)
	check := func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Name() == "natslink" { // links have their own account
			return fs.SkipDir
		}
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		source, err := os.ReadFile(path)
		for _, match := range namespace.FindAllStringSubmatch(string(source), -1) {
			if !slices.Contains(known, match[1]) {
				t.Errorf("%s uses geomq.%s: add it to internalNamespaces", path, match[1])
			}
		}
		return err
	}
	for _, root := range []string{"broker", "dedupe", "geo", "internal"} {
		if err := filepath.WalkDir(filepath.Join("../..", root), check); err != nil {
			t.Fatal(err)
		}
	}
}
