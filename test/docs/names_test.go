package docs

import (
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// link matches a Markdown link to a file, a heading or both.
var link = regexp.MustCompile(`\]\(([^)#\s]*)(?:#([^)\s]*))?\)`)

func TestDocumentLinksResolve(t *testing.T) {
	for _, document := range documents(t) {
		for _, found := range link.FindAllStringSubmatch(read(t, document), -1) {
			if strings.Contains(found[1], "://") {
				continue
			}
			file := document
			if found[1] != "" {
				file = path.Join(path.Dir(document), found[1])
			}
			if _, err := os.Stat(filepath.Join(module(), file)); err != nil {
				t.Errorf("%s: %v", document, err)
			} else if found[2] != "" && !slices.Contains(anchors(read(t, file)), found[2]) {
				t.Errorf("%s: %s has no heading #%s", document, file, found[2])
			}
		}
	}
}

// anchors returns the GitHub anchors of a document's headings.
func anchors(document string) (all []string) {
	for _, heading := range heading.FindAllStringSubmatch(document, -1) {
		text := strings.ToLower(link.ReplaceAllString(heading[1], "]"))
		text = strings.ReplaceAll(punctuation.ReplaceAllString(text, ""), " ", "-")
		anchor := text
		for n := 1; slices.Contains(all, anchor); n++ {
			anchor = fmt.Sprintf("%s-%d", text, n)
		}
		all = append(all, anchor)
	}
	return all
}

var (
	heading     = regexp.MustCompile(`(?m)^#+ (.+)$`)
	punctuation = regexp.MustCompile(`[^\p{L}\p{N}_ -]`)
)

// fileName matches source file names in design pages: `fence.go`, `operations*.go`.
var fileName = regexp.MustCompile("`(?:[a-z]+/)*([a-z_*]+\\.go)`")

func TestReferencedFilesExist(t *testing.T) {
	var there []string
	err := filepath.WalkDir(module(), func(file string, _ os.DirEntry, err error) error {
		there = append(there, filepath.Base(file))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, document := range documents(t) {
		if path.Dir(document) != "docs/design" {
			continue
		}
		for _, found := range fileName.FindAllStringSubmatch(read(t, document), -1) {
			exists := func(file string) bool { ok, _ := path.Match(found[1], file); return ok }
			if !slices.ContainsFunc(there, exists) {
				t.Errorf("%s names %s, which does not exist", document, found[1])
			}
		}
	}
}

// testName matches test names in documents.
var testName = regexp.MustCompile("`((?:Test|Fuzz)[A-Z][A-Za-z0-9]*)`")

func TestReferencedTestsExist(t *testing.T) {
	there := map[string]bool{}
	declared := regexp.MustCompile(`(?m)^func ((?:Test|Fuzz)\w+)\(`)
	err := filepath.WalkDir(module(), func(path string, _ os.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, "_test.go") {
			return err
		}
		text, err := os.ReadFile(path)
		for _, found := range declared.FindAllStringSubmatch(string(text), -1) {
			there[found[1]] = true
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, document := range documents(t) {
		for _, found := range testName.FindAllStringSubmatch(read(t, document), -1) {
			if !there[found[1]] {
				t.Errorf("%s names %s, which does not exist", document, found[1])
			}
		}
	}
}

func TestPackageMapIsComplete(t *testing.T) {
	out, err := exec.Command("go", "list", "geomq/...").Output()
	if err != nil {
		t.Fatal(err)
	}
	shown := mapped(read(t, "docs/ARCHITECTURE.md"))
	for path := range strings.FieldsSeq(string(out)) {
		if dir := strings.TrimPrefix(path, "geomq/") + "/"; !slices.Contains(shown, dir) {
			t.Errorf("docs/ARCHITECTURE.md does not show %s", dir)
		}
	}
	for _, dir := range shown {
		if info, err := os.Stat(filepath.Join(module(), dir)); err != nil || !info.IsDir() {
			t.Errorf("docs/ARCHITECTURE.md shows %s, which is not a directory", dir)
		}
	}
}

// dirName matches a directory in the map: `node/`, `lease/clock/`.
var dirName = regexp.MustCompile("`([^`\\s]+/)`")

// mapped returns the directories in the section "Map". The first in each row is relative to the module root, and the
// others are relative to it.
func mapped(architecture string) (dirs []string) {
	_, section, _ := strings.Cut(architecture, "\n## Map\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for row := range strings.Lines(section) {
		if !strings.HasPrefix(row, "|") {
			continue
		}
		parent := ""
		for _, found := range dirName.FindAllStringSubmatch(row, -1) {
			dirs = append(dirs, parent+found[1])
			if parent == "" {
				parent = found[1]
			}
		}
	}
	return dirs
}
