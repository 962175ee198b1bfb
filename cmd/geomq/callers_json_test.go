package main

import (
	"cmp"
	"go/ast"
	"go/constant"
	"go/types"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// jsonPrefix starts a line that lists the keys of one JSON object. The line does not name the Go
// type, which is private and may be renamed.
const jsonPrefix = "json "

// jsonPackages declare the JSON that the HTTP API serves, that nodes exchange, and that they store.
var jsonPackages = []string{
	"geomq/internal/admin/api", "geomq/geo", "geomq/geo/confirm", "geomq/geo/control", "geomq/geo/gateway", "geomq/geo/gossip",
	"geomq/geo/group", "geomq/geo/saved", "geomq/geo/states", "geomq/mirror/verify",
}

// jsonLines describes the JSON objects of jsonPackages, those that this command declares or prints, the objects nested in
// them, and the values of their enumerations.
func jsonLines(t *testing.T, m *goModule) []string {
	w := &jsonWalker{seen: map[types.Type]bool{}}
	for _, path := range jsonPackages {
		for _, o := range m.exported(t, path) {
			if s, ok := o.Type().Underlying().(*types.Struct); ok && strings.Contains(s.String(), "json:") {
				w.walk(o.Type())
			}
		}
	}
	m.inspect(t, "geomq/cmd/geomq", func(node ast.Node, info *types.Info) {
		switch node := node.(type) {
		case *ast.StructType:
			if slices.ContainsFunc(node.Fields.List, func(f *ast.Field) bool { return f.Tag != nil && strings.Contains(f.Tag.Value, "json:") }) {
				w.walk(info.TypeOf(node))
			}
		case *ast.CallExpr:
			if method, ok := node.Fun.(*ast.SelectorExpr); ok && strings.HasPrefix(method.Sel.Name, "printJSON") {
				w.walk(info.TypeOf(node.Args[0]))
			}
		}
	})
	for _, enumeration := range w.named {
		for _, o := range m.constantsOf(t, enumeration) {
			if value := o.(*types.Const).Val(); value.Kind() == constant.String {
				w.lines = append(w.lines, "json-value "+value.ExactString())
			}
		}
	}
	return w.lines
}

type jsonWalker struct {
	seen  map[types.Type]bool
	named []types.Object // the named types of this module among them
	lines []string
}

func (w *jsonWalker) walk(t types.Type) {
	if w.seen[t] {
		return
	}
	w.seen[t] = true
	if named, ok := types.Unalias(t).(*types.Named); ok {
		if !inModule(named.Obj().Pkg()) {
			return
		}
		w.named = append(w.named, named.Obj())
	}
	switch t := t.Underlying().(type) {
	case interface{ Elem() types.Type }:
		w.walk(t.Elem())
	case *types.Struct:
		if keys := w.keys(t); len(keys) > 0 {
			slices.Sort(keys)
			w.lines = append(w.lines, jsonPrefix+strings.Join(slices.Compact(keys), " "))
		}
	}
}

// keys returns the JSON keys of a struct, including those of embedded structs, and walks their values.
func (w *jsonWalker) keys(s *types.Struct) (keys []string) {
	for i := range s.NumFields() {
		field := s.Field(i)
		key, _, _ := strings.Cut(reflect.StructTag(s.Tag(i)).Get("json"), ",")
		if embedded := embeddedStruct(field); embedded != nil && key == "" {
			keys = append(keys, w.keys(embedded)...)
		} else if field.Exported() && key != "-" {
			keys = append(keys, cmp.Or(key, field.Name()))
			w.walk(field.Type())
		}
	}
	return keys
}

// hasJSONSuperset reports whether line describes a JSON object and list has an object with all of its keys.
func hasJSONSuperset(list []string, line string) bool {
	if !strings.HasPrefix(line, jsonPrefix) {
		return false
	}
	return slices.ContainsFunc(list, func(other string) bool {
		if !strings.HasPrefix(other, jsonPrefix) {
			return false
		}
		keys := strings.Fields(other)
		return !slices.ContainsFunc(strings.Fields(line), func(key string) bool { return !slices.Contains(keys, key) })
	})
}
