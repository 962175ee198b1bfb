package main

import (
	"debug/buildinfo"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
)

func main() {
	if len(os.Args) < 4 {
		fmt.Fprintln(os.Stderr, "usage: modules SBOM LICENSES BINARY...")
		os.Exit(2)
	}
	if err := run(os.Args[1], os.Args[2], os.Args[3:]); err != nil {
		fmt.Fprintln(os.Stderr, "modules:", err)
		os.Exit(1)
	}
}

func run(sbom, licenses string, binaries []string) error {
	found, err := linkedModules(binaries)
	if err != nil {
		return err
	}
	for i := range found {
		if err := found[i].read(); err != nil {
			return err
		}
	}
	list, err := json.MarshalIndent(document(os.Getenv("VERSION"), os.Getenv("DATE"), found), "", "  ")
	if err != nil {
		return err
	}
	return errors.Join(os.WriteFile(sbom, append(list, '\n'), 0o644), os.WriteFile(licenses, []byte(texts(found)), 0o644))
}

// module is a module linked into a binary.
type module struct {
	path, version string
	// dir holds its source.
	dir string
	// licenses are the texts of its license files, and ids are their SPDX identifiers.
	licenses []string
	ids      []string
}

// linkedModules returns the distinct modules in the binaries, including the standard library.
func linkedModules(binaries []string) ([]module, error) {
	dirs, err := sources()
	if err != nil {
		return nil, err
	}
	found := []module{{path: "std", version: strings.TrimPrefix(runtime.Version(), "go"), dir: dirs["std"]}}
	for _, binary := range binaries {
		info, err := buildinfo.ReadFile(binary)
		if err != nil {
			return nil, err
		}
		if info.GoVersion != runtime.Version() {
			return nil, fmt.Errorf("%s was built with %s, not %s", binary, info.GoVersion, runtime.Version())
		}
		for _, m := range info.Deps {
			if m.Replace != nil {
				m = m.Replace
			}
			found = append(found, module{path: m.Path, version: m.Version, dir: dirs[m.Path+"@"+m.Version]})
		}
	}
	slices.SortFunc(found, func(a, b module) int { return strings.Compare(a.path+"@"+a.version, b.path+"@"+b.version) })
	return slices.CompactFunc(found, func(a, b module) bool { return a.path == b.path && a.version == b.version }), nil
}

// sources returns the source directories of all dependencies and of Go.
func sources() (map[string]string, error) {
	root, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		return nil, fmt.Errorf("go env: %w", err)
	}
	list, err := exec.Command("go", "list", "-m", "-f", "{{.Path}}@{{.Version}}\t{{.Dir}}", "all").Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	dirs := map[string]string{"std": strings.TrimSpace(string(root))}
	for line := range strings.Lines(string(list)) {
		name, dir, _ := strings.Cut(strings.TrimSpace(line), "\t")
		dirs[name] = dir
	}
	return dirs, nil
}
