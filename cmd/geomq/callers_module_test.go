package main

import (
	"bytes"
	"encoding/json"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"geomq/internal/testkit/must"
)

// goModule provides type information about this command and the packages that it depends on.
type goModule struct {
	types.Importer // reads the compiler's export data
	files          *token.FileSet
	packages       map[string]listedPackage // keyed by import path
}

// listedPackage is the part of the output of go list that goModule uses.
type listedPackage struct {
	ImportPath, Export, Dir string
	GoFiles                 []string
}

func loadModule(t *testing.T) *goModule {
	t.Helper()
	var stderr bytes.Buffer
	list := exec.Command("go", append([]string{"list", "-deps", "-export", "-json=ImportPath,Export,Dir,GoFiles", "."}, stablePackages...)...)
	list.Stderr = &stderr
	out, err := list.Output()
	if err != nil {
		t.Fatalf("go list: %v\n%s", err, &stderr)
	}
	m := &goModule{files: token.NewFileSet(), packages: map[string]listedPackage{}}
	for decoder := json.NewDecoder(bytes.NewReader(out)); decoder.More(); {
		var p listedPackage
		if err := decoder.Decode(&p); err != nil {
			t.Fatal(err)
		}
		m.packages[p.ImportPath] = p
	}
	m.Importer = importer.ForCompiler(m.files, "gc", func(path string) (io.ReadCloser, error) { return os.Open(m.packages[path].Export) })
	return m
}

func (m *goModule) scope(t *testing.T, path string) *types.Scope {
	t.Helper()
	return must.Get(m.Import(path))(t).Scope()
}

// exported returns the exported package-level objects of a package.
func (m *goModule) exported(t *testing.T, path string) (all []types.Object) {
	t.Helper()
	scope := m.scope(t, path)
	for _, name := range scope.Names() {
		if o := scope.Lookup(name); o.Exported() {
			all = append(all, o)
		}
	}
	return all
}

// constantsOf returns the exported constants of a named type.
func (m *goModule) constantsOf(t *testing.T, named types.Object) []types.Object {
	t.Helper()
	return slices.DeleteFunc(m.exported(t, named.Pkg().Path()), func(o types.Object) bool {
		_, isConstant := o.(*types.Const)
		return !isConstant || !types.Identical(o.Type(), named.Type())
	})
}

// parse returns the source files of a package, without its tests.
func (m *goModule) parse(t *testing.T, path string) (files []*ast.File) {
	t.Helper()
	for _, name := range m.packages[path].GoFiles {
		file, err := parser.ParseFile(m.files, filepath.Join(m.packages[path].Dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, file)
	}
	return files
}

// inspect type-checks the source of a package and calls visit for every syntax node.
func (m *goModule) inspect(t *testing.T, path string, visit func(ast.Node, *types.Info)) {
	t.Helper()
	files := m.parse(t, path)
	info := &types.Info{Types: map[ast.Expr]types.TypeAndValue{}}
	if _, err := (&types.Config{Importer: m}).Check(path, m.files, files, info); err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		for node := range ast.Preorder(file) {
			visit(node, info)
		}
	}
}
