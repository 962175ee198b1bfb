package vfstest

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

// RequireEverySync proves that scenario notices the removal of any one sync from the package under test.
//
// It finds the calls of Sync, SyncDir, vfs.Replace and vfs.EnsureDir in the source files that match pattern, such as "*.go", except
// in tests. The scenario must succeed as it is. It is then repeated for each call, on disks that ignore all syncs made during that
// call, and must return an error. It must get its disks from newDisk or by cloning those, and should use fixed seeds.
func RequireEverySync(t testing.TB, pattern string, scenario func(newDisk func(seed uint64) *Disk) error) {
	t.Helper()
	sites, err := findSyncs(pattern)
	if err != nil {
		t.Fatal(err)
	}
	if len(sites) == 0 {
		t.Fatalf("%s has no syncs", pattern)
	}
	if err := scenario(New); err != nil {
		t.Fatalf("the scenario fails with all syncs: %v", err)
	}
	for _, site := range sites {
		err := scenario(func(seed uint64) *Disk {
			disk := New(seed)
			disk.ignored = site
			return disk
		})
		if err == nil {
			t.Errorf("the scenario succeeds without the sync at %v", site)
		} else {
			t.Logf("without the sync at %v: %v", site, err)
		}
	}
}

// callSite is a line of source code. The zero value matches no call.
type callSite struct {
	file string // "/package/file.go", since the rest of the path depends on how the test was built
	line int
}

func (s callSite) String() string { return fmt.Sprintf("%s:%d", s.file[1:], s.line) }

// isCalling reports whether s is on the stack of the current goroutine.
func (s callSite) isCalling() bool {
	if s.line == 0 {
		return false
	}
	stack := make([]uintptr, 32)
	depth := runtime.Callers(2, stack)
	frames := runtime.CallersFrames(stack[:depth])
	for {
		frame, more := frames.Next()
		if frame.Line == s.line && strings.HasSuffix(frame.File, s.file) {
			return true
		}
		if !more {
			return false
		}
	}
}

func findSyncs(pattern string) ([]callSite, error) {
	pattern, err := filepath.Abs(pattern)
	if err != nil {
		return nil, err
	}
	names, err := filepath.Glob(pattern)
	if err != nil {
		return nil, err
	}
	var sites []callSite
	positions := token.NewFileSet()
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		source, err := parser.ParseFile(positions, name, nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		file := "/" + filepath.Base(filepath.Dir(name)) + "/" + filepath.Base(name)
		for node := range ast.Preorder(source) {
			if call, ok := node.(*ast.CallExpr); ok && isSync(call) {
				sites = append(sites, callSite{file, positions.Position(call.Lparen).Line})
			}
		}
	}
	return sites, nil
}

func isSync(call *ast.CallExpr) bool {
	selector, ok := call.Fun.(*ast.SelectorExpr)
	if !ok {
		return false
	}
	switch selector.Sel.Name {
	case "Sync", "SyncDir":
		return true
	case "Replace", "EnsureDir":
		qualifier, ok := selector.X.(*ast.Ident)
		return ok && qualifier.Name == "vfs"
	}
	return false
}
