package main

import (
	"go/ast"
	"go/token"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"geomq/geo/schedule"
)

var (
	// clientHeader matches geomq's own header names, alone or at the start of a header line.
	clientHeader = regexp.MustCompile(`^((?:Geomq|Gq|Dead-Letter)-[\w-]*)(?:$|: )`)
	// clientSubject matches the prefixes of the documented subjects.
	clientSubject = regexp.MustCompile(`^(geomq\.(confirm|fetch|hole)|later|later-ask|dead-letters)\.$`)
)

// wireLines describes the subjects and headers that clients use. Most are unexported constants, so
// it searches the constant declarations of all packages.
func wireLines(t *testing.T, m *goModule) (lines []string) {
	for _, name := range []string{schedule.DeliverAt, schedule.DeliverAfter, schedule.DeliverOn, schedule.Producer, schedule.CommitHeader, schedule.DropHeader, schedule.Origin} {
		lines = append(lines, "header "+name)
	}
	for path := range m.packages {
		if !strings.HasPrefix(path, "geomq/") {
			continue
		}
		for _, file := range m.parse(t, path) {
			for _, value := range constantStrings(file) {
				if header := clientHeader.FindStringSubmatch(value); header != nil {
					lines = append(lines, "header "+header[1])
				} else if clientSubject.MatchString(value) {
					lines = append(lines, "subject "+value)
				}
			}
		}
	}
	return lines
}

// constantStrings returns the string literals in a file's top-level constant declarations.
func constantStrings(file *ast.File) (values []string) {
	for _, decl := range file.Decls {
		if decl, ok := decl.(*ast.GenDecl); !ok || decl.Tok != token.CONST {
			continue
		}
		for node := range ast.Preorder(decl) {
			if literal, ok := node.(*ast.BasicLit); ok && literal.Kind == token.STRING {
				value, _ := strconv.Unquote(literal.Value) // the parser has validated it
				values = append(values, value)
			}
		}
	}
	return values
}
