package testkit

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"strings"
	"testing"
)

func TestStatementsTakeOneStep(t *testing.T) {
	files := token.NewFileSet()
	err := filepath.WalkDir("../..", func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.Name() == "node_modules" || entry.Name() == "testdata" {
			return fs.SkipDir
		}
		if !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return nil
		}
		file, err := parser.ParseFile(files, path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for node := range ast.Preorder(file) {
			if advice := tooDense(node); advice != "" {
				t.Errorf("%s: %s", files.Position(node.Pos()), advice)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// tooDense returns how to rewrite a node that does several things at once, or "".
func tooDense(node ast.Node) string {
	switch node := node.(type) {
	case *ast.IfStmt:
		if isSideEffect(node.Init) {
			return "move the side effect out of the if header"
		}
	case *ast.SwitchStmt:
		if isSideEffect(node.Init) {
			return "move the side effect out of the switch header"
		}
	case *ast.BinaryExpr:
		if node.Op == token.LOR && (isConjunction(node.X) || isConjunction(node.Y)) {
			return "name the conditions, or add parentheses"
		}
	case *ast.AssignStmt:
		if len(node.Rhs) >= 3 {
			return "write one assignment per line"
		}
	}
	return ""
}

// isSideEffect reports whether a statement is a call, or updates a variable as += and ++ do.
func isSideEffect(statement ast.Stmt) bool {
	switch statement := statement.(type) {
	case *ast.ExprStmt, *ast.IncDecStmt:
		return true
	case *ast.AssignStmt:
		return statement.Tok != token.DEFINE && statement.Tok != token.ASSIGN
	}
	return false
}

func isConjunction(e ast.Expr) bool {
	binary, ok := e.(*ast.BinaryExpr)
	return ok && binary.Op == token.LAND
}
