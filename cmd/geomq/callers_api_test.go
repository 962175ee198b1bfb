package main

import (
	"fmt"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// stablePackages keep their exported API. So do the types of this module that appear in their signatures, directly or through
// another such type.
var stablePackages = []string{"geomq/client", "geomq/client/clienttest"}

// qualifiedName matches a package-level name of this module, and captures its import path and its identifier.
var qualifiedName = regexp.MustCompile(`(geomq/[\w/]+)\.(\w+)`)

// goAPILines describes the stable Go API.
func goAPILines(t *testing.T, m *goModule) (lines []string) {
	var queue []types.Object
	for _, path := range stablePackages {
		queue = append(queue, m.exported(t, path)...)
	}
	for i := 0; i < len(queue); i++ {
		for _, d := range declarationsOf(queue[i]) {
			signature := qualifiedName.ReplaceAllStringFunc(d.signature, func(name string) string {
				parts := qualifiedName.FindStringSubmatch(name)
				if !token.IsExported(parts[2]) {
					return "unexported" // callers cannot name the type, so it may be renamed
				}
				if o := m.scope(t, parts[1]).Lookup(parts[2]); !slices.Contains(queue, o) {
					queue = append(queue, o)
					queue = append(queue, m.constantsOf(t, o)...)
				}
				return name
			})
			lines = append(lines, strings.TrimSpace(strings.Join([]string{d.kind, d.name, signature, d.suffix}, " ")))
		}
	}
	return lines
}

// declaration is one exported name. The suffix is the value of a constant or the tag of a field.
type declaration struct{ kind, name, signature, suffix string }

func declarationsOf(o types.Object) []declaration {
	name := o.Pkg().Path() + "." + o.Name()
	switch o := o.(type) {
	case *types.Const:
		return []declaration{{"const", name, signatureOf(o.Type()), "= " + o.Val().ExactString()}}
	case *types.TypeName:
		return typeDeclarations(types.Unalias(o.Type()), name)
	case *types.Func:
		return []declaration{{"func", name, signatureOf(o.Type()), ""}}
	}
	return []declaration{{"var", name, signatureOf(o.Type()), ""}}
}

// typeDeclarations returns a type, its exported fields and its exported methods.
func typeDeclarations(t types.Type, name string) (all []declaration) {
	receiver := types.Type(types.NewPointer(t))
	switch under := t.Underlying().(type) {
	case *types.Struct:
		all = append(fieldDeclarations(under, name), declaration{"type", name, "struct", ""})
	case *types.Interface:
		all, receiver = []declaration{{"type", name, "interface", ""}}, t
	default:
		all = []declaration{{"type", name, signatureOf(under), ""}}
	}
	valueMethods := types.NewMethodSet(t)
	for m := range types.NewMethodSet(receiver).Methods() {
		if !m.Obj().Exported() {
			continue
		}
		format := "(%s).%s"
		if valueMethods.Lookup(nil, m.Obj().Name()) == nil {
			format = "(*%s).%s"
		}
		all = append(all, declaration{"method", fmt.Sprintf(format, name, m.Obj().Name()), signatureOf(m.Type()), ""})
	}
	return all
}

// fieldDeclarations includes the fields that are promoted from unexported embedded structs.
func fieldDeclarations(s *types.Struct, name string) (all []declaration) {
	for i := range s.NumFields() {
		if f := s.Field(i); f.Exported() {
			all = append(all, declaration{"field", name + "." + f.Name(), signatureOf(f.Type()), s.Tag(i)})
		} else if embedded := embeddedStruct(f); embedded != nil {
			all = append(all, fieldDeclarations(embedded, name)...)
		}
	}
	return all
}

// embeddedStruct returns the struct that a field embeds, or nil.
func embeddedStruct(field *types.Var) *types.Struct {
	if !field.Embedded() {
		return nil
	}
	t := field.Type()
	if pointer, ok := t.(*types.Pointer); ok {
		t = pointer.Elem()
	}
	s, _ := t.Underlying().(*types.Struct)
	return s
}

func inModule(p *types.Package) bool { return p != nil && strings.HasPrefix(p.Path(), "geomq/") }

func signatureOf(t types.Type) string { return types.TypeString(withoutParameterNames(t), nil) }

// withoutParameterNames removes the names of parameters and results, on which callers cannot depend.
func withoutParameterNames(t types.Type) types.Type {
	f, ok := t.(*types.Signature)
	if !ok {
		return t
	}
	unnamed := func(tuple *types.Tuple) *types.Tuple {
		var all []*types.Var
		for v := range tuple.Variables() {
			all = append(all, types.NewParam(token.NoPos, nil, "", withoutParameterNames(v.Type())))
		}
		return types.NewTuple(all...)
	}
	return types.NewSignatureType(nil, nil, nil, unnamed(f.Params()), unnamed(f.Results()), f.Variadic())
}
