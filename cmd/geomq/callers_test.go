package main

import (
	"errors"
	"fmt"
	"go/ast"
	"go/constant"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"geomq/admin"
	"geomq/admin/gatewayhttp"
	"geomq/configs"
	"geomq/geo/control"
	"geomq/geo/gateway"
)

// offered are the Go packages whose exported names others use.
var offered = []string{"geomq/client", "geomq/node", "geomq/configs", "geomq/admin"}

// callers is the list of what the last release offers.
const callers = "testdata/callers.txt"

// TestCallersFindWhatTheyUse: each line of the list has to be there still. A line is a command,
// a flag, an option, a route, a metric with its labels, a kind of event, or a name of a Go
// package with its type. More may be there; interfaces may grow, as geomq itself implements
// them all.
//
// The list is what this very test finds at commit c7b992d, which has all that it finds at
// 3ae2784. Where there is none, -update writes it.
func TestCallersFindWhatTheyUse(t *testing.T) {
	there := slices.Concat(flagsBelow(newRoot(newCLI(nil).app)), options(), kindsOfEvents(), metricsServed(t), declared(t))
	slices.Sort(there)
	text, err := os.ReadFile(callers)
	if errors.Is(err, fs.ErrNotExist) && *update {
		err = os.WriteFile(callers, []byte(strings.Join(slices.Compact(there), "\n")+"\n"), 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		if _, found := slices.BinarySearch(there, strings.TrimSuffix(line, "\n")); !found {
			t.Errorf("gone or changed: %s", line)
		}
	}
}

// flagsBelow are the commands below cmd, by all their names, and their flags.
func flagsBelow(cmd *cobra.Command) (all []string) {
	all = append(all, "command "+cmd.CommandPath())
	for _, alias := range cmd.Aliases {
		all = append(all, "command "+cmd.Parent().CommandPath()+" "+alias)
	}
	cmd.NonInheritedFlags().VisitAll(func(f *pflag.Flag) {
		all = append(all, strings.TrimSpace(fmt.Sprintf("flag %s --%s %s %s", cmd.CommandPath(), f.Name, f.Value.Type(), f.Shorthand)))
	})
	for _, child := range cmd.Commands() {
		all = append(all, flagsBelow(child)...)
	}
	return all
}

func options() (all []string) {
	for _, f := range configs.Reference() {
		all = append(all, "option "+f.Path)
	}
	for _, f := range configs.GatewayReference() {
		all = append(all, "option of a gateway "+f.Path)
	}
	return all
}

func kindsOfEvents() (all []string) {
	for _, kind := range control.Kinds() {
		all = append(all, "event "+string(kind))
	}
	return all
}

// sample is a line of /metrics with a figure of geomq's own.
var sample = regexp.MustCompile(`(?m)^(geomq_\w+)(?:{(.*)})? `)

// metricsServed are those of a gateway, and of a node at which each figure is there that may
// be absent.
func metricsServed(t *testing.T) (all []string) {
	d := newDeployment(t, 1)
	d.regions["eu-west"].change = func(st *admin.Status) {
		st.Logs[0].Ledger, st.Logs[0].Scrub = &admin.LedgerCount{}, &admin.Scrub{}
		st.Links[0].RTTSeconds, st.Links[0].LastHeartbeat = ptr(1.0), noon
		st.Links[0].Refused = map[string]uint64{"lost": 1}
		st.Certificates = []admin.Certificate{{Region: "eu-west", Node: "eu-west-1", Until: noon}}
		st.Unlisted = []admin.Unlisted{{Region: "eu-west", Node: "eu-west-1", Came: []admin.Visitor{{Address: "10.0.0.7", Client: "old app", User: "me", Certificate: "CN=shop", Reason: "none", Last: noon}}, Refused: []admin.Visitor{}}}
		st.Disks = []admin.Disk{{Region: "eu-west", Node: "eu-west-1", State: admin.DiskOK, Free: 1, Total: 2}}
	}
	alone, err := gatewayhttp.New("127.0.0.1:0", func() gateway.Status {
		return gateway.Status{Closed: map[gateway.Cause]uint64{gateway.CauseNone: 1}, Backends: []gateway.BackendStatus{{Name: "a"}}}
	})
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- alone.Run(t.Context()) }()
	t.Cleanup(func() {
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	for _, url := range []string{d.url("eu-west"), "http://" + alone.Addr()} {
		answer, err := http.Get(url + "/metrics")
		if err != nil {
			t.Fatal(err)
		}
		defer answer.Body.Close()
		text, err := io.ReadAll(answer.Body)
		if err != nil {
			t.Fatal(err)
		}
		for _, found := range sample.FindAllStringSubmatch(string(text), -1) {
			all = append(all, "metric "+found[1]+" "+regexp.MustCompile(`="[^"]*"`).ReplaceAllString(found[2], ""))
		}
	}
	return all
}

// declared are the routes and the exported names of Go packages.
func declared(t *testing.T) (all []string) {
	out, err := exec.Command("go", append([]string{"list", "-deps", "-export", "-f", "{{.ImportPath}} {{.Export}}", "geomq/admin/gatewayhttp"}, offered...)...).Output()
	if err != nil {
		t.Fatal(err)
	}
	compiled := map[string]string{}
	for line := range strings.Lines(string(out)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		compiled[path] = file
	}
	files := token.NewFileSet()
	imports := importer.ForCompiler(files, "gc", func(path string) (io.ReadCloser, error) { return os.Open(compiled[path]) })
	names := &surface{names: map[string]string{}}
	for _, path := range offered {
		p, err := imports.Import(path)
		if err != nil {
			t.Fatal(err)
		}
		names.packages = append(names.packages, p)
	}
	return slices.Concat(names.lines(), routes(t, files, imports, "admin"), routes(t, files, imports, "admin/gatewayhttp"))
}

// routes are the constant patterns that a package gives to a ServeMux.
func routes(t *testing.T, set *token.FileSet, imports types.Importer, folder string) (all []string) {
	t.Helper()
	sources, err := filepath.Glob(filepath.Join("..", "..", folder, "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	var files []*ast.File
	for _, source := range sources {
		if strings.HasSuffix(source, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(set, source, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, file)
	}
	info := &types.Info{Types: map[ast.Expr]types.TypeAndValue{}}
	if _, err := (&types.Config{Importer: imports}).Check("geomq/"+folder, set, files, info); err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		ast.Inspect(file, func(n ast.Node) bool {
			call, ok := n.(*ast.CallExpr)
			if !ok || len(call.Args) != 2 {
				return true
			}
			method, ok := call.Fun.(*ast.SelectorExpr)
			if ok && strings.HasPrefix(method.Sel.Name, "Handle") && info.Types[method.X].Type != nil && info.Types[method.X].Type.String() == "*net/http.ServeMux" {
				all = append(all, "route of "+folder+" "+constant.StringVal(info.Types[call.Args[0]].Value))
			}
			return true
		})
	}
	return all
}

// surface writes down what packages export.
type surface struct {
	packages []*types.Package
	// names has, for a type that lies elsewhere, the name under which one of them offers it.
	names map[string]string
}

func (s *surface) lines() (all []string) {
	for _, p := range s.packages {
		for _, name := range p.Scope().Names() {
			if o, ok := p.Scope().Lookup(name).(*types.TypeName); ok && o.Exported() && o.IsAlias() {
				s.names[types.TypeString(types.Unalias(o.Type()), nil)] = p.Path() + "." + name
			}
		}
	}
	for _, p := range s.packages {
		for _, name := range p.Scope().Names() {
			if o := p.Scope().Lookup(name); o.Exported() {
				all = append(all, s.object(o, p.Path()+"."+name)...)
			}
		}
	}
	return all
}

func (s *surface) object(o types.Object, name string) []string {
	switch o := o.(type) {
	case *types.Const:
		return []string{fmt.Sprintf("const %s %s = %s", name, s.text(o.Type()), o.Val().ExactString())}
	case *types.TypeName:
		return s.members(types.Unalias(o.Type()), name)
	case *types.Func:
		return []string{"func " + name + " " + s.text(o.Type())}
	}
	return []string{"var " + name + " " + s.text(o.Type())}
}

// members are the type itself, its exported fields with their tags, and its methods.
func (s *surface) members(t types.Type, name string) (all []string) {
	switch under := t.Underlying().(type) {
	case *types.Struct:
		all = append(all, "type "+name+" struct")
		for i := range under.NumFields() {
			if f := under.Field(i); f.Exported() {
				all = append(all, strings.TrimSpace(fmt.Sprintf("field %s.%s %s %s", name, f.Name(), s.text(f.Type()), under.Tag(i))))
			}
		}
	case *types.Interface:
		all = append(all, "type "+name+" interface")
	default:
		all = append(all, "type "+name+" "+s.text(under))
	}
	receiver := t
	if !types.IsInterface(t) {
		receiver = types.NewPointer(t)
	}
	for m := range types.NewMethodSet(receiver).Methods() {
		if m.Obj().Exported() {
			of := name
			if types.NewMethodSet(t).Lookup(nil, m.Obj().Name()) == nil {
				of = "*" + name
			}
			all = append(all, fmt.Sprintf("method (%s).%s %s", of, m.Obj().Name(), s.text(m.Type())))
		}
	}
	return all
}

// qualified is a type's name with its package.
var qualified = regexp.MustCompile(`geomq/[\w/]+\.\w+`)

func (s *surface) text(t types.Type) string {
	return qualified.ReplaceAllStringFunc(types.TypeString(nameless(t), nil), func(name string) string {
		if offered, ok := s.names[name]; ok {
			return offered
		}
		return name
	})
}

// nameless takes away the names of a function's parameters, which mean nothing to callers.
func nameless(t types.Type) types.Type {
	f, ok := t.(*types.Signature)
	if !ok {
		return t
	}
	bare := func(tuple *types.Tuple) *types.Tuple {
		var all []*types.Var
		for v := range tuple.Variables() {
			all = append(all, types.NewParam(token.NoPos, nil, "", nameless(v.Type())))
		}
		return types.NewTuple(all...)
	}
	return types.NewSignatureType(nil, nil, nil, bare(f.Params()), bare(f.Results()), f.Variadic())
}
