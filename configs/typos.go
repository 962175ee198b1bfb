package configs

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

type typo struct {
	line *regexp.Regexp
	text string
}

// typos lists common YAML mistakes with advice, because the library's messages do not help.
var typos = []typo{
	{regexp.MustCompile(`^ *\t`), "is indented with a tab, which YAML doesn't allow; use spaces"},
	{regexp.MustCompile(`^\s*-\t`), "has a tab after the hyphen; use a space"},
	{regexp.MustCompile("^\\s*(```|~~~)"), "is a Markdown code fence; remove it"},
	{regexp.MustCompile(`^(<<<<<<<|=======|>>>>>>>)`), "is a merge conflict marker; resolve the conflict"},
	{regexp.MustCompile(`^\s*(//|;|/\*)`), "is not a YAML comment; comments begin with #"},
	{regexp.MustCompile(`^\s*[–—]`), "begins with a typographic dash; list items begin with a hyphen, \"- \""},
	{regexp.MustCompile(`[\[{,]\s*(\w+:\s*)?[^"'\s,]*\$\{`), `has ${…} inside brackets or braces, where it must be quoted: "${NAME}"`},
	{regexp.MustCompile(`^\s*-\w+:`), "needs a space after the hyphen"},
	{regexp.MustCompile(`^\s*(- )?\w+\s*=`), "uses = instead of a colon and a space; write e.g. \"region: us-east\""},
	{regexp.MustCompile(`^\s*(- )?\w+:[^\s/]`), "needs a space after the colon"},
	{regexp.MustCompile(`[:\[,-] *[*&%@` + "`" + `!]`), "has a value that begins with a YAML special character; put the value in quotes"},
	{regexp.MustCompile(`"[^"]*\\[^"]*"`), "has a backslash inside double quotes, where it is an escape; use single quotes"},
}

// findTypo looks for the cause of a syntax error in the line that the library names, the next line and the previous
// non-empty one. It returns "" if it finds none.
func findTypo(data []byte, named int) (line int, text string) {
	if line, text = findInvalidByte(data); text != "" {
		return line, text
	}
	lines := strings.Split(string(data), "\n")
	for i, looked := min(named, len(lines)-1), 0; i >= 0 && looked < 3; i-- {
		content := lines[i]
		if strings.HasPrefix(strings.TrimLeft(content, " "), "#") || strings.Trim(content, " \r") == "" {
			continue
		}
		looked++
		if r := invisibleRune(content); r != 0 {
			return i + 1, fmt.Sprintf("contains %s; retype it", describe(r))
		}
		if at := slices.IndexFunc(typos, func(s typo) bool { return s.line.MatchString(content) }); at >= 0 {
			return i + 1, typos[at].text
		}
	}
	return 0, ""
}

// findInvalidByte finds the first byte that is not valid in UTF-8 text.
func findInvalidByte(data []byte) (line int, text string) {
	if bytes.HasPrefix(data, []byte("\xff\xfe")) || bytes.HasPrefix(data, []byte("\xfe\xff")) {
		return 0, "" // UTF-16 with a byte order mark is supported
	}
	line = 1
	for len(data) > 0 {
		r, size := utf8.DecodeRune(data)
		switch {
		case r == utf8.RuneError && size == 1:
			return line, fmt.Sprintf("is not in UTF-8 (byte 0x%02x); save the file as UTF-8", data[0])
		case r == 0:
			return line, "contains a NUL, so the file is UTF-16 or binary; save it as UTF-8"
		case r == '\n':
			line++
		case unicode.IsControl(r) && r != '\r' && r != '\t' && r != '\u0085':
			return line, fmt.Sprintf("contains the control character %U; remove it", r)
		}
		data = data[size:]
	}
	return 0, ""
}

// invisibleRune returns the first non-ASCII space or invisible character in text, or 0.
func invisibleRune(text string) rune {
	for _, r := range strings.TrimPrefix(text, "\ufeff") {
		if r > unicode.MaxASCII && r != '\u0085' && (unicode.IsSpace(r) || unicode.Is(unicode.Cf, r)) {
			return r
		}
	}
	return 0
}

// typographic are the quotes that word processors put in place of " and '.
const typographic = "“”„‟«»‘’‚‛‹›"

func describe(r rune) string {
	switch {
	case strings.ContainsRune(typographic, r):
		return fmt.Sprintf("a typographic quote (%c) in place of \"", r)
	case unicode.IsSpace(r):
		return fmt.Sprintf("a special space (%U), probably pasted from a document or web page", r)
	}
	return fmt.Sprintf("an invisible character (%U), probably pasted from a document or web page", r)
}

// checkTypos reports values that are valid but almost certainly unintended.
func (c *Config) checkTypos(d *decoder) {
	var found Problems
	if _, err := os.Stat(c.Data); errors.Is(err, fs.ErrNotExist) { // an existing directory is intentional
		if name := variable.FindString(c.Data); name != "" {
			found.add("data", "references the variable %s, which is not expanded without braces; write ${%s}", name, name[1:])
		}
		found.addTypo("data", c.Data)
	}
	for i := range c.Logs {
		for j, topic := range c.Logs[i].Topics {
			found.addTypo(index(index("logs", i)+".topics", j), string(topic))
		}
	}
	d.addProblems(found)
}

var variable = regexp.MustCompile(`\$\w+`)

func (ps *Problems) addTypo(path, value string) {
	r := invisibleRune(value)
	if first, _ := utf8.DecodeRuneInString(value); strings.ContainsRune(typographic, first) {
		r = first
	}
	if r != 0 {
		ps.add(path, "contains %s; retype the value", describe(r))
	}
}

// plainText strips a byte order mark.
func plainText(data []byte) string { return string(bytes.TrimPrefix(data, []byte("\ufeff"))) }
