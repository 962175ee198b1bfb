package private

import (
	"crypto/sha256"
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/scanner"
	"go/token"
	"go/types"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/internal/testkit/must"
)

var update = flag.Bool("update", false, "record the server's source as reviewed")

var serverPackage = reflect.TypeFor[server.Server]().PkgPath()

// declaration is a function, type, constant or variable in a package's source.
type declaration struct {
	function *ast.FuncDecl // nil for the others
	position token.Position
	text     []byte
}

// parseDeclarations returns the declarations in a directory, except those of tests. Methods have names such as stream.purge.
func parseDeclarations(dir string) (map[string]declaration, error) {
	paths, err := filepath.Glob(filepath.Join(dir, "*.go"))
	found := map[string]declaration{}
	files := token.NewFileSet()
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		text, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		file, err := parser.ParseFile(files, path, text, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		ast.Inspect(file, func(node ast.Node) bool {
			name := declaredName(node)
			if name == "" {
				return true
			}
			function, _ := node.(*ast.FuncDecl)
			start := files.Position(node.Pos())
			found[name] = declaration{function, start, text[start.Offset:files.Position(node.End()).Offset]}
			return false
		})
	}
	return found, err
}

func declaredName(node ast.Node) string {
	switch d := node.(type) {
	case *ast.TypeSpec:
		return d.Name.Name
	case *ast.ValueSpec:
		return d.Names[0].Name
	case *ast.FuncDecl:
		if d.Recv == nil {
			return d.Name.Name
		}
		receiver, _, _ := strings.Cut(types.ExprString(d.Recv.List[0].Type), "[")
		return strings.TrimPrefix(receiver, "*") + "." + d.Name.Name
	}
	return ""
}

// hash ignores comments and indentation.
func (d declaration) hash() string {
	var tokens scanner.Scanner
	tokens.Init(token.NewFileSet().AddFile("", -1, len(d.text)), d.text, nil, 0)
	hash := sha256.New()
	for {
		_, kind, literal := tokens.Scan()
		if kind == token.EOF {
			return fmt.Sprintf("%.8x", hash.Sum(nil))
		}
		fmt.Fprintln(hash, kind, literal)
	}
}

// signature describes how a function is called. A receiver is the first argument, and all pointers are alike.
func (d declaration) signature() string {
	if d.function == nil {
		return "not a function"
	}
	arguments := append(typesOf(d.function.Recv), typesOf(d.function.Type.Params)...)
	return fmt.Sprint(arguments, " returning ", typesOf(d.function.Type.Results))
}

func typesOf(fields *ast.FieldList) (names []string) {
	if fields == nil {
		return nil
	}
	for _, field := range fields.List {
		name := types.ExprString(field.Type)
		switch {
		case strings.HasPrefix(name, "*"), name == "unsafe.Pointer":
			name = "pointer"
		case strings.HasPrefix(name, "func("), name == "msgHandler":
			name = "function"
		}
		for range max(len(field.Names), 1) {
			names = append(names, name)
		}
	}
	return names
}

// serverSource returns the declarations of the server that is linked into the test.
var serverSource = sync.OnceValues(func() (map[string]declaration, error) {
	dir, err := exec.Command("go", "list", "-f", "{{.Dir}}", serverPackage).Output()
	if err != nil {
		return nil, fmt.Errorf("find the server's source: %w", err)
	}
	return parseDeclarations(strings.TrimSpace(string(dir)))
})

// linkedFunctions returns this package's declarations of the server's functions, by the server's names.
func linkedFunctions(t *testing.T) map[string]declaration {
	own, err := parseDeclarations(".")
	must.NoError(t, err)
	linked := map[string]declaration{}
	for _, d := range own {
		if d.function == nil || d.function.Body != nil {
			continue
		}
		comments := d.function.Doc.List
		_, target, _ := strings.Cut(comments[len(comments)-1].Text, serverPackage+".")
		linked[strings.NewReplacer("(*", "", ")", "").Replace(target)] = d
	}
	return linked
}

// The compiler cannot check a function that is linked by name, and a mismatch would corrupt data.
func TestServerFunctionSignatures(t *testing.T) {
	if err := CheckVersion(server.VERSION); err != nil {
		t.Error(err)
	}
	source, err := serverSource()
	must.NoError(t, err)
	for name, own := range linkedFunctions(t) {
		if got, want := own.signature(), source[name].signature(); got != want {
			t.Errorf("%s: the signature is %s, but that of the server's %s is %s", own.position, got, name, want)
		}
	}
}

// readTable returns the remaining words of a file's lines by their first word.
func readTable(t *testing.T, path string) map[string][]string {
	text, err := os.ReadFile(path)
	must.NoError(t, err)
	table := map[string][]string{}
	for line := range strings.Lines(string(text)) {
		if words := strings.Fields(line); len(words) > 1 && words[0] != "#" {
			table[words[0]] = append(table[words[0]], words[1:]...)
		}
	}
	return table
}

// dependents returns geomq's files by the declarations of the server on which they depend.
func dependents(t *testing.T) map[string][]string {
	files := map[string][]string{}
	for name := range linkedFunctions(t) {
		files[name] = []string{"server/private/functions.go"}
	}
	for file, names := range readTable(t, "testdata/imitated.txt") {
		_, err := os.Stat(filepath.Join("../..", file))
		must.NoError(t, err)
		for _, name := range names {
			files[name] = append(files[name], file)
		}
	}
	return files
}

const reviewedPath = "testdata/reviewed.txt"

// TestServerSourceIsReviewed lists the declarations that geomq links or imitates, and that differ from those of the last review.
func TestServerSourceIsReviewed(t *testing.T) {
	source, err := serverSource()
	must.NoError(t, err)
	files := dependents(t)
	reviewed := readTable(t, reviewedPath)
	var record []byte
	for _, name := range slices.Sorted(maps.Keys(files)) {
		d, exists := source[name]
		switch {
		case !exists:
			t.Errorf("the server does not declare %s, on which %s depend", name, files[name])
		case !*update && d.hash() != strings.Join(reviewed[name], ""):
			t.Errorf("%s (%s) is new or has changed; compare it with %s, and run this test with -update", name, d.position, files[name])
		}
		record = fmt.Appendln(record, name, d.hash())
	}
	if *update {
		must.NoError(t, os.WriteFile(reviewedPath, record, 0o644))
	}
}
