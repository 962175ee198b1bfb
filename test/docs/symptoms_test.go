package docs

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// Each symptom in docs/on-call.md must appear in the source, so that operators can search for it. "…" is a wildcard.
func TestDocumentedSymptomsExistInSource(t *testing.T) {
	source := source(t)
	for _, heading := range []string{"## Status messages", "## A node does not start"} {
		rows := table(read(t, "docs/on-call.md"), heading)
		if len(rows) < 5 {
			t.Errorf("%s has only %d symptoms", heading, len(rows))
		}
		for _, row := range rows {
			for part := range strings.SplitSeq(strings.ReplaceAll(row[0], between, "…"), "…") {
				if !strings.Contains(source, part) {
					t.Errorf("%s: geomq never prints %q", heading, part)
				}
			}
		}
	}
}

// pointer matches a reference to a page, optionally followed by a comma and a heading.
var pointer = regexp.MustCompile(`(docs/[a-z/-]+\.md)(?:, ([a-z ]+))?`)

func TestMessagesPointAtPagesThatExist(t *testing.T) {
	for _, found := range pointer.FindAllStringSubmatch(source(t), -1) {
		page, heading := found[1], strings.TrimSpace(found[2])
		if _, err := os.Stat(filepath.Join(module(), page)); err != nil {
			t.Error(err)
		} else if heading != "" && !strings.Contains(strings.ToLower(read(t, page)), "# "+heading+"\n") {
			t.Errorf("%s has no heading %q", page, heading)
		}
	}
}

// source returns the text of all non-test Go files.
func source(t *testing.T) string {
	t.Helper()
	var all strings.Builder
	err := filepath.WalkDir(module(), func(path string, _ os.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		text, err := os.ReadFile(path)
		all.Write(text)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all.String()
}
