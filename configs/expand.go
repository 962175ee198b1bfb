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

// Values may name what stands elsewhere, so that secrets need not be in the file: ${NAME} is a variable of
// the environment, ${file:PATH} the text of a file. They are replaced once the YAML has been read, so that
// nothing in them changes what the file says, and not once more: what they give stays as it is.

// references are what is replaced. $${ stands for ${ itself.
var references = regexp.MustCompile(`\$?\$\{[^}]*\}?`)

var variableName = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*$`)

// expanded is n with what its text refers to; nil where that can't be had, which is reported.
func (d *decoder) expanded(path string, n *yaml.Node, v value) *yaml.Node {
	if !d.expands || n.Kind != yaml.ScalarNode || !strings.Contains(n.Value, "${") {
		return n
	}
	if path == "data" && isThere(n.Value) { // as a version that replaced nothing has made it: its logs are there
		return n
	}
	var failed error
	text := references.ReplaceAllStringFunc(n.Value, func(r string) string {
		if strings.HasPrefix(r, "$$") {
			return r[1:]
		}
		value, err := d.referred(r)
		failed = errors.Join(failed, err)
		return value
	})
	if failed != nil {
		d.fail(path, "%s", strings.ReplaceAll(failed.Error(), "\n", "; "))
		return nil
	}
	full := scalar("!!str", text)
	switch v.(type) {
	case flag, optionalFlag, whole[int], whole[int64]:
		full.Tag = "" // as if it stood there without quotes
	}
	return full
}

// referred is what a reference stands for. Errors don't show it.
func (d *decoder) referred(reference string) (string, error) {
	name, closed := strings.CutSuffix(strings.TrimPrefix(reference, "${"), "}")
	file, isFile := strings.CutPrefix(name, "file:")
	switch {
	case closed && isFile && file != "":
		return d.textOf(file)
	case !closed || !variableName.MatchString(name):
		return "", fmt.Errorf("holds %s, which is neither ${VARIABLE} nor ${file:PATH}; write $${ if ${ itself is meant", quote(reference))
	}
	value, set := os.LookupEnv(name)
	switch {
	case !set:
		return "", fmt.Errorf("names the variable %s, which is not set in this process's environment", name)
	case value == "":
		return "", fmt.Errorf("names the variable %s, which is empty", name)
	}
	return value, nil
}

// textOf is what a small file holds, without the line's end behind it.
func (d *decoder) textOf(file string) (string, error) {
	if d.folder == "" {
		return "", fmt.Errorf("names the file %s, which only a configuration in a file can", quote(file))
	}
	if !filepath.IsAbs(file) {
		file = filepath.Join(d.folder, file)
	}
	d.files = append(d.files, file)
	data, err := readFile(file, maxSecret+1)
	text := strings.TrimRight(plainText(data), "\r\n")
	switch {
	case err != nil:
		return "", fmt.Errorf("names a file that can't be read: %w", err)
	case len(data) > maxSecret:
		return "", fmt.Errorf("names the file %s, which is larger than 4KiB", file)
	case text == "":
		return "", fmt.Errorf("names the file %s, which is empty", file)
	case !utf8.ValidString(text) || strings.Contains(text, "\x00"):
		return "", fmt.Errorf("names the file %s, which is no text in UTF-8; save it as that", file)
	}
	return text, nil
}
