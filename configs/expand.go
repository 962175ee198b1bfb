package configs

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
)

// To keep secrets out of the file, ${NAME} expands to an environment variable and ${file:PATH} to a file's content.
// Expansion happens once, after YAML parsing, so the result cannot change the document's structure and is not expanded
// again.

// references matches the references to expand. $${ is a literal ${.
var references = regexp.MustCompile(`\$?\$\{[^}]*\}?`)

var variableName = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*$`)

// expanded returns n with its references expanded. On failure it reports a problem and returns nil.
func (d *decoder) expanded(path string, n *yaml.Node) *yaml.Node {
	if !d.expands || n.Kind != yaml.ScalarNode || !strings.Contains(n.Value, "${") {
		return n
	}
	if path == "data" && fileExists(n.Value) { // a version without expansion created this directory, and the logs are in it
		return n
	}
	var failed error
	text := references.ReplaceAllStringFunc(n.Value, func(r string) string {
		if strings.HasPrefix(r, "$$") {
			return r[1:]
		}
		value, err := d.resolve(r)
		failed = errors.Join(failed, err)
		return value
	})
	if failed != nil {
		d.fail(path, "%s", strings.ReplaceAll(failed.Error(), "\n", "; "))
		return nil
	}
	full := scalar("!!str", text)
	full.Line = n.Line
	return full
}

// resolve returns the value of a reference. Errors never include the value.
func (d *decoder) resolve(reference string) (string, error) {
	name, closed := strings.CutSuffix(strings.TrimPrefix(reference, "${"), "}")
	file, isFile := strings.CutPrefix(name, "file:")
	switch {
	case closed && isFile && file != "":
		return d.textOf(file)
	case !closed || !variableName.MatchString(name):
		return "", fmt.Errorf("contains %s, which is neither ${VARIABLE} nor ${file:PATH}; write $${ for a literal ${", quote(reference))
	}
	value, set := os.LookupEnv(name)
	switch {
	case !set:
		return "", fmt.Errorf("references the variable %s, which is not set in this process's environment", name)
	case value == "":
		return "", fmt.Errorf("references the variable %s, which is empty", name)
	}
	return value, nil
}

// textOf returns the content of a small file without trailing newlines.
func (d *decoder) textOf(file string) (string, error) {
	if d.dir == "" {
		return "", fmt.Errorf("references the file %s, which is allowed only in a configuration loaded from a file", quote(file))
	}
	if !filepath.IsAbs(file) {
		file = filepath.Join(d.dir, file)
	}
	d.files = append(d.files, file)
	data, err := readFile(file, maxSecret+1)
	text := strings.TrimRight(plainText(data), "\r\n")
	switch {
	case err != nil:
		return "", fmt.Errorf("references a file that can't be read: %w", err)
	case len(data) > maxSecret:
		return "", fmt.Errorf("references the file %s, which is larger than 4KiB", file)
	case text == "":
		return "", fmt.Errorf("references the file %s, which is empty", file)
	case !utf8.ValidString(text) || strings.Contains(text, "\x00"):
		return "", fmt.Errorf("references the file %s, which is not UTF-8 text; save it as UTF-8", file)
	}
	return text, nil
}

func fileExists(file string) bool {
	_, err := os.Stat(file)
	return err == nil
}
