package main

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// known lists the phrases that identify licenses.
var known = []struct{ id, words string }{
	{"Apache-2.0", "apache license"},
	{"BSD-3-Clause", "redistribution and use in source and binary forms"},
	{"MIT", "permission is hereby granted, free of charge"},
	{"MPL-2.0", "mozilla public license"},
}

// legal matches the files that licenses require to be redistributed.
var legal = regexp.MustCompile(`(?i)^(licen[sc]e|copying|notice|patents)([-_.].*)?$`)

// read collects a module's licenses, including those of vendored code.
func (m *module) read() error {
	if m.dir == "" {
		return fmt.Errorf("the source of %s %s is missing: run go mod download", m.path, m.version)
	}
	err := filepath.WalkDir(m.dir, func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && path != m.dir && (m.path == "std" || d.Name() == "testdata"):
			return fs.SkipDir
		case !d.Type().IsRegular() || !legal.MatchString(d.Name()) || strings.HasSuffix(path, ".go"):
			return nil
		}
		text, err := os.ReadFile(path)
		if clean := strings.TrimSpace(strings.ReplaceAll(string(text), "\r\n", "\n")); !slices.Contains(m.licenses, clean) {
			m.licenses = append(m.licenses, clean)
		}
		return err
	})
	if err != nil {
		return err
	}
	all := strings.ToLower(strings.Join(strings.Fields(strings.Join(m.licenses, "\n")), " "))
	for _, k := range known {
		if strings.Contains(all, k.words) {
			m.ids = append(m.ids, k.id)
		}
	}
	if len(m.ids) == 0 {
		return fmt.Errorf("%s %s has no known license: review %s", m.path, m.version, m.dir)
	}
	return nil
}

// texts returns the license notice. Some licenses require saying where the source is.
func texts(found []module) string {
	var b strings.Builder
	b.WriteString("geomq is under the Apache License 2.0. Its binaries contain the modules below, each\n" +
		"unchanged and under its own license. To fetch the source of a module, run:\n\n" +
		"    go mod download MODULE@VERSION\n")
	for _, m := range found {
		fmt.Fprintf(&b, "\n%s\n%s %s (%s)\n%s\n\n%s\n", strings.Repeat("=", 80), m.path, m.version, strings.Join(m.ids, ", "), strings.Repeat("=", 80), strings.Join(m.licenses, "\n\n"))
	}
	return b.String()
}
