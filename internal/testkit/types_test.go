package testkit

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// maxFiles limits the files in which a type has methods. A type that needs more has too many responsibilities.
const maxFiles = 5

// spread lists the types that may have methods in more files.
var spread = []string{
	// Released types, whose methods cannot move.
	"internal/admin/api.Status", "internal/admin/apiclient.Client", "internal/admin/apiserver.Server",
	// Pure types, with a file for each step.
	"internal/base/vote.Machine", "internal/feature/recovery/machine.Machine", "internal/tool/layout.Plan",
}

func TestMethodsOfATypeAreInFewFiles(t *testing.T) {
	files := map[string]map[string]bool{} // keyed by type
	for _, root := range []string{"node", "internal", "broker"} {
		err := filepath.WalkDir(filepath.Join("../..", root), func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
			if err != nil {
				return err
			}
			for _, d := range file.Decls {
				if name := receiver(d); name != "" {
					name = filepath.ToSlash(filepath.Dir(path))[len("../../"):] + "." + name
					if files[name] == nil {
						files[name] = map[string]bool{}
					}
					files[name][path] = true
				}
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if len(files) < 100 {
		t.Fatalf("%d types with methods are too few to be all", len(files))
	}
	for name, in := range files {
		if len(in) > maxFiles && !slices.Contains(spread, name) {
			t.Errorf("%s has methods in %d files, the limit is %d: split it into several types", name, len(in), maxFiles)
		}
	}
}

// receiver returns the receiver type of d, or "".
func receiver(d ast.Decl) string {
	f, ok := d.(*ast.FuncDecl)
	if !ok || f.Recv == nil {
		return ""
	}
	of := f.Recv.List[0].Type
	if pointer, ok := of.(*ast.StarExpr); ok {
		of = pointer.X
	}
	if generic, ok := of.(*ast.IndexExpr); ok {
		of = generic.X
	}
	if name, ok := of.(*ast.Ident); ok {
		return name.Name
	}
	return ""
}
