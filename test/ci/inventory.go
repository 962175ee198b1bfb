package main

import (
	"go/ast"
	"go/build/constraint"
	"go/doc"
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
)

// A test is a Test, Example, Fuzz or Benchmark function.
type test struct {
	Dir  string // package directory, relative to the repository root
	Name string

	module string // directory of the enclosing go.mod
	tags   string // build tags of its file: sorted, comma-separated, without platform tags
}

func (t test) String() string { return t.Dir + " " + t.Name }

func (t test) isBenchmark() bool { return strings.HasPrefix(t.Name, "Benchmark") }
func (t test) isFuzz() bool      { return strings.HasPrefix(t.Name, "Fuzz") }

// in reports whether t is in one of the directories or below it.
func (t test) in(dirs ...string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return strings.HasPrefix(t.Dir+"/", dir+"/") })
}

// inventory returns all tests in the source tree, ordered by file and position.
func inventory(root fs.FS) ([]test, error) {
	var all []test
	err := fs.WalkDir(root, ".", func(file string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if name := entry.Name(); entry.IsDir() && file != "." && (name[0] == '.' || name == "testdata" || name == "node_modules") {
			return fs.SkipDir
		}
		if !strings.HasSuffix(file, "_test.go") {
			return nil
		}
		source, err := fs.ReadFile(root, file)
		if err != nil {
			return err
		}
		parsed, err := parser.ParseFile(token.NewFileSet(), file, source, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		dir := path.Dir(file)
		module, tags := moduleOf(root, dir), buildTags(parsed)
		for _, name := range testNames(parsed) {
			all = append(all, test{Dir: dir, Name: name, module: module, tags: tags})
		}
		return nil
	})
	return all, err
}

func moduleOf(root fs.FS, dir string) string {
	for ; dir != "."; dir = path.Dir(dir) {
		if _, err := fs.Stat(root, path.Join(dir, "go.mod")); err == nil {
			break
		}
	}
	return dir
}

var (
	testFunc = regexp.MustCompile(`^(Test|Fuzz|Benchmark)(\P{Ll}|$)`)
	buildTag = regexp.MustCompile(`!?[\w.]+`)
)

// testNames returns the functions of a file that go test runs.
func testNames(file *ast.File) (names []string) {
	for _, decl := range file.Decls {
		if f, ok := decl.(*ast.FuncDecl); ok && f.Recv == nil && f.Name.Name != "TestMain" && testFunc.MatchString(f.Name.Name) {
			names = append(names, f.Name.Name)
		}
	}
	for _, example := range doc.Examples(file) {
		if example.Output != "" || example.EmptyOutput { // other examples are only compiled
			names = append(names, "Example"+example.Name)
		}
	}
	return names
}

// buildTags returns the tags in a file's build constraint, except those that CI's platform sets.
func buildTags(file *ast.File) string {
	var tags []string
	for _, group := range file.Comments {
		for _, c := range group.List {
			if c.Pos() < file.Package && constraint.IsGoBuild(c.Text) {
				tags = buildTag.FindAllString(strings.TrimPrefix(c.Text, "//go:build"), -1)
			}
		}
	}
	tags = slices.DeleteFunc(tags, func(tag string) bool { return tag == "linux" || tag == "unix" })
	slices.Sort(tags)
	return strings.Join(tags, ",")
}
