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

type slipped struct {
	line *regexp.Regexp
	text string
}

// slips are what people write that YAML can't read, by the line they stand in, with what to
// write instead. The YAML library's own words about them don't help.
var slips = []slipped{
	{regexp.MustCompile(`^ *\t`), "is indented with a tab, which YAML doesn't allow; use spaces"},
	{regexp.MustCompile(`^\s*-\t`), "has a tab behind the hyphen; use a space"},
	{regexp.MustCompile("^\\s*(```|~~~)"), "is the fence around code in a text, no part of the file; take it out"},
	{regexp.MustCompile(`^(<<<<<<<|=======|>>>>>>>)`), "is left over from a merge; decide for one side"},
	{regexp.MustCompile(`^\s*(//|;|/\*)`), "is no comment here; comments begin with #"},
	{regexp.MustCompile(`^\s*[–—]`), "begins with a dash as texts have it; a list's items begin with a hyphen, \"- \""},
	{regexp.MustCompile(`[\[{,]\s*(\w+:\s*)?[^"'\s,]*\$\{`), `holds ${…} between brackets or braces, where it has to stand in quotes: "${NAME}"`},
	{regexp.MustCompile(`^\s*-\w+:`), "wants a space behind the hyphen"},
	{regexp.MustCompile(`^\s*(- )?\w+\s*=`), "has = where YAML has a colon and a space: \"region: us-east\""},
	{regexp.MustCompile(`^\s*(- )?\w+:[^\s/]`), "wants a space behind the colon"},
	{regexp.MustCompile(`[:\[,-] *[*&%@` + "`" + `!]`), "holds a value that begins with a sign of YAML's own; put the value in quotes"},
	{regexp.MustCompile(`"[^"]*\\[^"]*"`), "holds a backslash between double quotes, where it has a meaning of its own; use single quotes"},
}

// slip finds what keeps data from being YAML. The line that the library names is that one, the
// one behind it or the last before it that says anything. The text is empty where nothing odd
// is seen.
func slip(data []byte, named int) (line int, text string) {
	if line, text = foreign(data); text != "" {
		return line, text
	}
	lines := strings.Split(string(data), "\n")
	for i, looked := min(named, len(lines)-1), 0; i >= 0 && looked < 3; i-- {
		content := lines[i]
		if strings.HasPrefix(strings.TrimLeft(content, " "), "#") || strings.Trim(content, " \r") == "" {
			continue
		}
		looked++
		if r := unseen(content); r != 0 {
			return i + 1, fmt.Sprintf("holds %s; type it anew", describe(r))
		}
		if at := slices.IndexFunc(slips, func(s slipped) bool { return s.line.MatchString(content) }); at >= 0 {
			return i + 1, slips[at].text
		}
	}
	return 0, ""
}

// foreign finds the first byte that no text in UTF-8 has.
func foreign(data []byte) (line int, text string) {
	if bytes.HasPrefix(data, []byte("\xff\xfe")) || bytes.HasPrefix(data, []byte("\xfe\xff")) {
		return 0, "" // UTF-16 that says so can be read
	}
	line = 1
	for len(data) > 0 {
		r, size := utf8.DecodeRune(data)
		switch {
		case r == utf8.RuneError && size == 1:
			return line, fmt.Sprintf("is not in UTF-8 (byte 0x%02x); save the file as UTF-8", data[0])
		case r == 0:
			return line, "holds a NUL, as a file in UTF-16 or one that is no text; save it as UTF-8"
		case r == '\n':
			line++
		case unicode.IsControl(r) && r != '\r' && r != '\t' && r != '\u0085':
			return line, fmt.Sprintf("holds the control character %U; take it out", r)
		}
		data = data[size:]
	}
	return 0, ""
}

// unseen is the first character of text that looks like a space or like nothing, and is
// neither to YAML; 0 where there is none.
func unseen(text string) rune {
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
		return fmt.Sprintf("a special space (%U), as word processors and web pages put in", r)
	}
	return fmt.Sprintf("an invisible character (%U), as word processors and web pages put in", r)
}

// judgeTyping reports values that were hardly meant as they stand in the file, and that
// nothing else refuses.
func (c *Config) judgeTyping(d *decoder) {
	var found Problems
	if _, err := os.Stat(c.Data); errors.Is(err, fs.ErrNotExist) { // one that is there is meant
		if name := variable.FindString(c.Data); name != "" {
			found.add("data", "names the variable %s, which nothing replaces without braces; write ${%s}", name, name[1:])
		}
		found.addTyping("data", c.Data)
	}
	for i := range c.Logs {
		for j, topic := range c.Logs[i].Topics {
			found.addTyping(index(index("logs", i)+".topics", j), string(topic))
		}
	}
	d.judge(found)
}

var variable = regexp.MustCompile(`\$\w+`)

func (ps *Problems) addTyping(path, value string) {
	r := unseen(value)
	if first, _ := utf8.DecodeRuneInString(value); strings.ContainsRune(typographic, first) {
		r = first
	}
	if r != 0 {
		ps.add(path, "holds %s; type the value anew", describe(r))
	}
}

// plainText is the text of a small file as editors save it.
func plainText(data []byte) string { return string(bytes.TrimPrefix(data, []byte("\ufeff"))) }
