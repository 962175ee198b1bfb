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

var (
	// stablePackages keep their exported API. So does every package of this module that appears in
	// their signatures, directly or through another such package.
	stablePackages = []string{
		"geomq/client", "geomq/client/clienttest", "geomq/client/importer",
		"geomq/node", "geomq/configs", "geomq/admin", "geomq/geo", "geomq/mirror", "geomq/dedupe",
	}
	// namesOnlyPackages keep their exported names, but not their signatures.
	namesOnlyPackages = []string{"geomq/broker", "geomq/backup", "geomq/backup/store"}
)

// qualifiedName matches a package-level name of this module, and captures the import path.
var qualifiedName = regexp.MustCompile(`(geomq/[\w/]+)\.\w+`)

// goAPI describes the exported API of the stable packages.
type goAPI struct {
	lines []string
	// described is the set of packages whose signatures are in lines.
	described map[*types.Package]bool
	// targets maps the qualified name of a type alias to the type that it denotes.
	targets map[string]string
	// exportedAs maps a type to the alias by which a described package exports it. Such a type
	// does not make its own package stable.
	exportedAs map[string]string
	module     *goModule
	queue      []*types.Package // found, but not yet described
}

// describeAPI describes the stable packages and the packages in their signatures. It also describes the
// packages that have recorded lines, which stay stable even if no signature mentions them any more.
func describeAPI(t *testing.T, m *goModule, recorded []string) *goAPI {
	api := &goAPI{module: m, described: map[*types.Package]bool{}, targets: map[string]string{}, exportedAs: map[string]string{}}
	paths := slices.Concat(stablePackages, namesOnlyPackages)
	for _, line := range recorded {
		if name := qualifiedName.FindStringSubmatch(line); name != nil && m.packages[name[1]].Export != "" && !slices.Contains(paths, name[1]) {
			paths = append(paths, name[1])
		}
	}
	for _, path := range paths {
		if err := api.add(path); err != nil {
			t.Fatal(err)
		}
	}
	for i := 0; i < len(api.queue); i++ {
		p := api.queue[i]
		for _, name := range p.Scope().Names() {
			if o := p.Scope().Lookup(name); o.Exported() {
				api.describe(t, o)
			}
		}
	}
	return api
}

// add queues a package unless it is queued already, and notes its type aliases.
func (api *goAPI) add(path string) error {
	p, err := api.module.Import(path)
	if err != nil || slices.Contains(api.queue, p) {
		return err
	}
	api.queue = append(api.queue, p)
	api.described[p] = !slices.Contains(namesOnlyPackages, path)
	for _, name := range p.Scope().Names() {
		if o, ok := p.Scope().Lookup(name).(*types.TypeName); ok && o.Exported() && o.IsAlias() {
			target := types.TypeString(types.Unalias(o.Type()), nil)
			api.targets[path+"."+name] = target
			if api.described[p] && api.exportedAs[target] == "" {
				api.exportedAs[target] = path + "." + name
			}
		}
	}
	return nil
}

// describe adds the lines of an exported object, and queues the packages that they mention.
func (api *goAPI) describe(t *testing.T, o types.Object) {
	for _, d := range declarationsOf(o) {
		if !api.described[o.Pkg()] {
			api.lines = append(api.lines, "name "+strings.NewReplacer("(", "", "*", "", ")", "").Replace(d.name))
			continue
		}
		signature := qualifiedName.ReplaceAllStringFunc(d.signature, func(name string) string {
			path := qualifiedName.FindStringSubmatch(name)[1]
			if alias := api.exportedAs[name]; alias != "" && !slices.Contains(stablePackages, path) {
				return alias
			}
			if !token.IsExported(name[len(path)+1:]) {
				return "unexported" // callers cannot name the type, so it may be renamed
			}
			if err := api.add(path); err != nil {
				t.Fatal(err)
			}
			return name
		})
		api.lines = append(api.lines, strings.TrimSpace(strings.Join([]string{d.kind, d.name, signature, d.suffix}, " ")))
	}
}

// resolveAliases replaces the type aliases in the signature of a line, so that a type may move to
// another package if it leaves an alias behind. The declared name, which comes first, is kept.
func (api *goAPI) resolveAliases(line string) string {
	declared := qualifiedName.FindStringIndex(line)
	if declared == nil {
		return line
	}
	return line[:declared[1]] + qualifiedName.ReplaceAllStringFunc(line[declared[1]:], func(name string) string {
		if target, ok := api.targets[name]; ok {
			return target
		}
		return name
	})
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
