package configs

import (
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"unicode/utf16"
)

// typed is a valid file. Each case below mistypes a part of it.
const typed = `region: us-east
data: geomq-data # a directory
logs:
  - name: ORDERS
    topics: [orders.>]
    retention:
      max_age: 1h30m
      max_bytes: 10GiB
`

func load(t *testing.T, data string) (*Config, Problems) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "geomq.yaml")
	if err := os.WriteFile(file, []byte(data), 0o600); err != nil {
		t.Fatal(err)
	}
	c, err := Load(file)
	var problems Problems
	if err != nil && !errors.As(err, &problems) {
		t.Fatal(err)
	}
	return c, problems
}

func utf16Text(text string) string {
	var b strings.Builder
	for _, unit := range utf16.Encode([]rune(text)) {
		b.Write([]byte{byte(unit), byte(unit >> 8)})
	}
	return b.String()
}

func TestEncodingsAndLineEndingsAreAccepted(t *testing.T) {
	clean, problems := load(t, typed)
	if problems != nil {
		t.Fatal(problems)
	}
	for name, data := range map[string]string{
		"byte-order mark": "\ufeff" + typed,
		"Windows":         strings.ReplaceAll(typed, "\n", "\r\n"),
		"UTF-16":          utf16Text("\ufeff" + typed),
		"spaces":          strings.NewReplacer("1h30m", "1h 30 m", "10GiB", "10\u00a0GiB").Replace(typed),
		"tab in a line":   strings.Replace(typed, " # a", "\t# a", 1),
	} {
		if c, problems := load(t, data); problems != nil || !reflect.DeepEqual(c, clean) {
			t.Errorf("%s: %+v, %v", name, c, problems)
		}
	}
}

// Each typo produces one problem, with its line and advice.
func TestTyposAreExplained(t *testing.T) {
	for _, slip := range []struct {
		was, is string
		path    string
		line    int
		words   string
	}{
		{"    topics", "\ttopics", "", 5, "indented with a tab, which YAML doesn't allow; use spaces"},
		{"logs:\n", "logs:\n\t\n", "", 4, "tab"},
		{"- name", "-\tname", "", 4, "a tab after the hyphen"},
		{"- name", "-name", "", 4, "a space after the hyphen"},
		{"- name", "– name", "", 4, "a typographic dash"},
		{"region: ", "region:", "", 1, "a space after the colon"},
		{"region: ", "region = ", "", 1, "uses = instead of"},
		{"region", "// mine\nregion", "", 1, "begin with #"},
		{"region", "```yaml\nregion", "", 1, "remove it"},
		{"region", "<<<<<<< HEAD\nregion", "", 1, "merge conflict marker"},
		{"region: ", "region:\u00a0", "", 1, "a special space (U+00A0)"},
		{"[orders.>]", "[*.orders]", "", 5, "in quotes"},
		{"geomq-data", `"C:\geomq"`, "", 2, "single quotes"},
		{"a directory", "un r\xe9pertoire", "", 2, "not in UTF-8 (byte 0xe9); save the file as UTF-8"},
		{"a directory", "a\x00directory", "", 2, "a NUL"},
		{"a directory", "a\adirectory", "", 2, "control character U+0007"},
		{"geomq-data", "$HOME/geomq", "data", 2, "references the variable $HOME, which is not expanded without braces; write ${HOME}"},
		{"geomq-data", "${GEOMQ_TEST_UNSET}", "data", 2, "references the variable GEOMQ_TEST_UNSET, which is not set"},
		{"[orders.>]", "[${TOPIC}]", "", 5, "must be quoted: \"${NAME}\""},
		{"geomq-data", "“geomq-data”", "data", 2, "a typographic quote (“)"},
		{"geomq-data", "geomq-data\u200b", "data", 2, "an invisible character (U+200B)"},
		{"[orders.>]", "[“orders.>”]", "logs[0].topics[0]", 5, "a typographic quote (“)"},
		{"[orders.>]", "[orders.>\u00a0]", "logs[0].topics[0]", 5, "a special space (U+00A0)"},
		{"ORDERS", "Aufträge", "logs[0].name", 4, "contains 'ä'"},
	} {
		_, problems := load(t, strings.Replace(typed, slip.was, slip.is, 1))
		if len(problems) != 1 || problems[0].Path != slip.path || problems[0].Line != slip.line || !strings.Contains(problems[0].Text, slip.words) {
			t.Errorf("%q for %q gives %v\nwant line %d: %s", slip.is, slip.was, problems, slip.line, slip.words)
		}
	}
}

// Older versions did not expand $, so their data may be in a directory with that name.
func TestExistingDataDirWithDollarIsNotExpanded(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, dir := range []string{"$HOME/geomq", "${HOME}/geomq"} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		if c, problems := load(t, strings.Replace(typed, "geomq-data", dir, 1)); problems != nil || c.Data != dir {
			t.Errorf("%v, %v", c, problems)
		}
	}
}

func TestGatewayTyposAreExplained(t *testing.T) {
	_, err := ParseGateway([]byte("region: us-east\ntls:\n\tcert: a\n"))
	if err == nil || !strings.Contains(err.Error(), "line 3") || !strings.Contains(err.Error(), "use spaces") {
		t.Error(err)
	}
}
