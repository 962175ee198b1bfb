package importer

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/csv"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"time"
	"unicode/utf16"

	"github.com/klauspost/compress/zstd"
	"pgregory.net/rapid"

	"geomq/geo"
)

// pieces splits content into texts. A fault is returned as "!" and its message.
func pieces(t rapid.TB, content io.Reader, cfg Config) ([]string, error) {
	t.Helper()
	return piecesWithin(t, 200, content, cfg)
}

// piecesWithin is pieces with a limit for the length of an object.
func piecesWithin(t rapid.TB, limit int, content io.Reader, cfg Config) (got []string, err error) {
	t.Helper()
	in := &input{raw: content}
	plain, err := in.open()
	if err != nil {
		return nil, err
	}
	s, err := split(plain, limit, &cfg)
	if err != nil {
		return nil, err
	}
	p := &parser{in: in, split: s, topic: "t"}
	for last := 0; ; {
		r, err := p.next()
		if r.line <= last {
			t.Fatalf("line %d comes after line %d", r.line, last)
		}
		last = r.line
		switch {
		case err == io.EOF:
			return got, nil
		case errors.Is(err, ErrFormat):
			return got, err
		case err != nil:
			f, _ := in.damaged(r.line, err)
			return append(got, "!"+f.String()), nil
		case r.fault != nil:
			got = append(got, "!"+r.fault.String())
		case !r.blank:
			got = append(got, string(r.body))
		}
	}
}

func TestJSONLayouts(t *testing.T) {
	const nested = `not a JSON object: "{}" is nested in a malformed value`
	for name, c := range map[string]struct {
		content string
		want    []string
	}{
		"lines":                  {"{\"a\": 1}\n\n{\"b\":2}", []string{`{"a": 1}`, `{"b":2}`}},
		"an array, one a line":   {"[\n{\"a\": 1},\n{\"b\":2}\n]\n", []string{`{"a": 1}`, `{"b":2}`}},
		"an array in one line":   {`[{"a":1},{"b":"],}"},{"c":[{}]}]`, []string{`{"a":1}`, `{"b":"],}"}`, `{"c":[{}]}`}},
		"an indented array":      {"\ufeff[\r\n  {\r\n    \"a\": \"x  y\"\r\n  },\r\n  {}\r\n]", []string{`{"a":"x  y"}`, `{}`}},
		"indented objects":       {"{\n \"a\": 1\n}\n{\n \"b\": {\n  \"c\": 2}\n}\n", []string{`{"a":1}`, `{"b":{"c":2}}`}},
		"arrays, page by page":   {"[{\"a\":1}]\n[]\n[{\"b\":2}]", []string{`{"a":1}`, `{"b":2}`}},
		"not only objects":       {"[{\"a\":1}, 1, {\"b\":2}]", []string{`{"a":1}`, `!line 2: not a JSON object: "1"`, `{"b":2}`}},
		"an array with a fault":  {"[\n{\"a\":tru},\n{\"b\":2}]", []string{`!line 2: not a JSON object: "{\"a\":tru}"`, `{"b":2}`}},
		"an array that ends":     {"[\n{\"a\":1},\n{\"b\"", []string{`{"a":1}`, `!line 3: broken off: the file ends inside the value that starts at line 3`}},
		"an array, not closed":   {"[{\"a\":1}", []string{`{"a":1}`, `!line 2: broken off: the file ends within its array`}},
		"a comma is missing":     {"[{\"a\":1}\n{\"b\":2}]", []string{`{"a":1}`, `!line 2: broken off: found '{' instead of a comma or the end of the array`}},
		"too long in an array":   {"[\n{\"a\":\"" + strings.Repeat("x", 300) + "\"},{\"b\":2}]", []string{`!line 2: too long: 308 bytes, the limit is 200`, `{"b":2}`}},
		"long by its indents":    {"{\n" + strings.Repeat(" ", 300) + "\"a\":1}", []string{`{"a":1}`}},
		"a first line cut short": {"{\"a\":1\n{\"b\":2}\n", []string{`!line 1: not a JSON object: "{\"a\":1"`, `{"b":2}`}},
		"a log before the lines": {"[INFO] export\n{\"b\":2}\n", []string{`!line 1: not a JSON object: "[INFO] export"`, `{"b":2}`}},
		"nothing":                {" \n", nil},

		"lines, then indented":      {"{}\n{\r\n \"a\": [\r\n  {\"b\":1}\r\n ]\r\n}\r\n{\"c\":2}", []string{`{}`, `{"a":[{"b":1}]}`, `{"c":2}`}},
		"lines, then not indented":  {"{}\n{\"a\":[\n{\"b\":1}\n]}{\n\"c\":2}\n", []string{`{}`, `{"a":[{"b":1}]}`, `{"c":2}`}},
		"lines, then an array":      {"{}\n[\n {\"a\":1},\n {\n  \"b\":2\n }\n]\noops\n{}", []string{`{}`, `{"a":1}`, `{"b":2}`, `!line 8: not a JSON object: "oops"`, `{}`}},
		"a title, then indented":    {"Orders\n{\n \"a\":\n  {}\n}\n", []string{`!line 1: not a JSON object: "Orders"`, `{"a":{}}`}},
		"a line cut before a value": {"{}\n{\"a\":[\n{\"b\":2}\n{\"c\":3}\n", []string{`{}`, `!line 2: not a JSON object: "{\"a\":["`, `{"b":2}`, `{"c":3}`}},
		"a malformed indented one":  {"{}\n{\"a\":tru,\"b\":[\n{\n},\n{}\n]}\n{\"c\":3}", []string{`{}`, `!line 2: not a JSON object: "{\"a\":tru,\"b\":["`, `!line 3: ` + nested, `!line 4: not a JSON object: ","`, `!line 5: ` + nested, `!line 6: not a JSON object: "]}"`, `{"c":3}`}},
		"an indented one that ends": {"{}\n{\"a\":[\n {}\n", []string{`{}`, `!line 2: not a JSON object: "{\"a\":["`, `!line 3: ` + nested}},
		"an indented one, too long": {"{}\n{\n\"a\":\"" + strings.Repeat("x", 300) + "\"}\n{}", []string{`{}`, `!line 2: too long: 308 bytes, the limit is 200`, `{}`}},
		"an object that ends early": {"{\n \"a\": 1}\n \"b\": {\"c\":2}\n}", []string{`{"a":1}`, `!line 3: not a JSON object: "\"b\""`, `!line 4: broken off: a field at line 3 is outside any object: check the brackets before it`}},
		"side by side, no line end": {`{"a":1}{"b":2}`, []string{`{"a":1}`, `{"b":2}`}},
		"lines that end with CR":    {"{\"a\":1}\r{\"b\":2}\r", []string{`{"a":1}`, `{"b":2}`}},
		"indented, with CR":         {"[\r {\r  \"a\": 1\r }\r]\r", []string{`{"a":1}`}},
		"side by side among lines":  {"{}\n{}{}\n{}", []string{`{}`, `!line 2: not a JSON object: "{}{}" has several values; put each object on its own line`, `{}`}},
		"joined files with BOMs":    {"\ufeff{}\n\ufeff{\"a\":1}\n", []string{`{}`, `{"a":1}`}},
		"joined arrays with BOMs":   {"\ufeff[{}]\n\ufeff[{\"a\":1}]\n", []string{`{}`, `{"a":1}`}},
	} {
		for way, in := range map[string]io.Reader{
			"at once": strings.NewReader(c.content), "byte by byte": iotest.OneByteReader(strings.NewReader(c.content)),
		} {
			if got, err := pieces(t, in, Config{}); err != nil || strings.Join(got, "\n") != strings.Join(c.want, "\n") {
				t.Errorf("%s, %s:\ngot  %q, %v\nwant %q", name, way, got, err, c.want)
			}
		}
	}
}

// checkLines splits lines that follow an NDJSON line, and compares the published objects and their line numbers.
// Other pieces must be faults, and the input must be read to its end.
func checkLines(t *testing.T, lines, want string) {
	t.Helper()
	for _, in := range []io.Reader{strings.NewReader("{}\n" + lines), iotest.OneByteReader(strings.NewReader("{}\n" + lines))} {
		p := &parser{in: &input{}, split: openJSON(in, 200), topic: "t"}
		var got []string
		r, err := p.next()
		for ; err == nil; r, err = p.next() {
			if r.fault == nil && !r.blank && r.line > 1 {
				got = append(got, fmt.Sprintf("%d%s", r.line, skipSpace(r.body)))
			}
		}
		if err != io.EOF || strings.Join(got, " ") != want {
			t.Errorf("%.100q:\ngot  %.100s, %v\nwant %.100s", lines, got, err, want)
		}
	}
}

func TestIndentedLinesInAMalformedValueAreNested(t *testing.T) {
	for lines, want := range map[string]string{
		"{\n  \"items\": [\n    // first\n    {\"x\":1}\n  ]\n}\n{}":                      "8{}",
		"{ // order\n  \"items\": [ // all\n// first\n    {\"x\":1}\n  ]\n}\n{}":          "8{}",
		"{\n  // first\n  [\n    {\"x\":1}\n  ]\n}\n{}":                                   "8{}",
		"{\n  oops: [{\n  }], b: [\n  {\n  }]\n  {\"x\":1}\n}\n{}":                        "9{}",
		"{\n  \"a\": tru,\n  \"" + strings.Repeat("x", 300) + "\":\n    {\"x\":1}\n}\n{}": "7{}",
		// Indentation outside a value does not nest.
		"[INFO] export\n  {\"a\":1}\n": `3{"a":1}`,
		"{\n  oops\n}\n  {\"a\":1}\n":  `5{"a":1}`,
		"{\"a\":1\n{}\n  {\"b\":2}\n":  `3{} 4{"b":2}`,
	} {
		checkLines(t, lines, want)
	}
}

func TestUnclosedArrayAmongLinesCostsOneLine(t *testing.T) {
	for _, stray := range []string{`[`, `[{"a":1},`, `[{"a":1},{"a":2},`, `[{"a":1},{"a":[`, `[{`} {
		for _, count := range []int{1, 2, readBuffer / 4} { // the last exceeds the lookahead
			var want []string
			for i := range count {
				want = append(want, fmt.Sprintf(`%d{"b":2}`, i+3))
			}
			checkLines(t, stray+"\n"+strings.Repeat("{\"b\":2}\n", count), strings.Join(want, " "))
		}
	}
	checkLines(t, "[\n{\"a\":1},\n{\"b\":2}\n{\"c\":3}\n", `4{"b":2} 5{"c":3}`)
	checkLines(t, "[{\"a\":[\n{\"b\":2}\n[\n{\"c\":3}\n]\n", `3{"b":2} 5{"c":3}`)
}

func TestArrayAmongLinesMayExceedTheLookahead(t *testing.T) {
	got, err := pieces(t, strings.NewReader("{}\n[\n"+strings.Repeat(" {},\n", readBuffer/4)+" {}\n]\n{}"), Config{})
	if err != nil || !slices.Equal(got, slices.Repeat([]string{"{}"}, readBuffer/4+3)) {
		t.Errorf("got %d pieces, %v", len(got), err)
	}
}

func TestRowsBecomeObjects(t *testing.T) {
	for name, c := range map[string]struct {
		content   string
		separator rune
		want      []string
	}{
		"plain":                 {"order,customer\n1,ann\n\n2,\n,\n", 0, []string{`{"order":"1","customer":"ann"}`, `{"order":"2","customer":""}`}},
		"quoted":                {"a,b\r\n\"x, \"\"y\"\"\r\nz\",<>\r\n", 0, []string{`{"a":"x, \"y\"\r\nz","b":"<>"}`}},
		"semicolons":            {"a;b\n1,5;2\n", ';', []string{`{"a":"1,5","b":"2"}`}},
		"Excel's own mark":      {"\ufeffsep=;\na;b\n1;2\n", 0, []string{`{"a":"1","b":"2"}`}},
		"too few fields":        {"a,b\n1\n2,3", 0, []string{`!line 2: not a row of the table: 1 fields, the header has 2`, `{"a":"2","b":"3"}`}},
		"a stray quote":         {"a,b\n5\" pipe,1\n2,3", 0, []string{`{"a":"5\" pipe","b":"1"}`, `{"a":"2","b":"3"}`}},
		"an open quote":         {"a,b\n\"1,2\n3,4\n", 0, []string{`!line 2: broken off: a quote that opens at line 2 is not closed`}},
		"another encoding":      {"a\nz\xe9\n", 0, []string{`!line 2: not UTF-8: "z\xe9"`}},
		"separators at the end": {"a,b,\n1,2,\n3,,\n4,5,6\n", 0, []string{`{"a":"1","b":"2"}`, `{"a":"3","b":""}`, `!line 4: not a row of the table: 3 fields, the header has 2`}},
		"text after a quote":    {"a,b\n\"5\" pipe\",1\n2,3", 0, []string{`!line 2: not a row of the table: field 1 has text after its closing quote; write a quote within quotes as ""`, `{"a":"2","b":"3"}`}},
		"spaces around quotes":  {"a, \"b\"\n 1, \"x, y\" \n", 0, []string{`{"a":" 1","b":"x, y"}`}},
		"line ends in quotes":   {"\"a\r\nb\",c\r\n\"1\n2\",\"3\r4\"\r\n", 0, []string{`{"a\r\nb":"1\n2","c":"3\r4"}`}},
		"CR CR LF":              {"a,b\r\r\n1,\"2\"\r\r\n", 0, []string{`{"a":"1","b":"2"}`}},
		"pandas' index":         {",a\n0,x\n", 0, []string{`{"column_1":"0","a":"x"}`}},
		"empty rows first":      {",,\na,b,\n1,2,\n", 0, []string{`{"a":"1","b":"2"}`}},
		"names in brackets":     {"[id],[name]\n1,2\n", 0, []string{`{"[id]":"1","[name]":"2"}`}},
		"joined files":          {"\ufeffa,b\n1,2\n\ufeff\"a\",b\n3,4\n", 0, []string{`{"a":"1","b":"2"}`, `!line 3: not a row of the table: it repeats the header`, `{"a":"3","b":"4"}`}},
		"a long row":            {"a,b\n1," + strings.Repeat("x", 300) + "\n2,3\n", 0, []string{`!line 2: too long: 302 bytes, the limit is 200`, `{"a":"2","b":"3"}`}},
		"a long quoted row":     {"a,b\n1,\"" + strings.Repeat("x", 300) + "\n2,3\n\"\n", 0, []string{`!line 2: broken off: a quote that opens at line 2 is not closed within 200 bytes`}},
		"a wide separator":      {"a¦b\n1¦2\n", '¦', []string{`{"a":"1","b":"2"}`}},
		"only a header":         {"a,b", 0, nil},
		"nothing":               {"", 0, nil},
	} {
		got, err := pieces(t, strings.NewReader(c.content), Config{Format: CSV, Separator: c.separator})
		if err != nil || strings.Join(got, "\n") != strings.Join(c.want, "\n") {
			t.Errorf("%s:\ngot  %q, %v\nwant %q", name, got, err, c.want)
		}
	}
	for content, part := range map[string]string{"\"a;b\"\n": "--separator", "a,a\n": "name of column 1", "a,,b\n": "has no name", ",Orders,,\n": "has no name",
		"[1,2,3]": "is JSON", "[1, 2,\n3]": "is JSON", "[\"a\",\"b\"]\n": "is JSON", "[[1,2],[3,4]]": "is JSON",
		"pr\xe9nom\n": "iconv", "[\n{\"a\":1},\n]": "leave out", "{\"a\":1}\n": "leave out"} {
		if _, err := pieces(t, strings.NewReader(content), Config{Format: CSV}); !errors.Is(err, ErrFormat) || !strings.Contains(err.Error(), part) {
			t.Errorf("%q: %v, want it to contain %q", content, err, part)
		}
	}
}

// inUTF16 encodes text as UTF-16. high is 0 for big-endian.
func inUTF16(text string, high int) []byte {
	var b []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		pair := [2]byte{}
		pair[high], pair[1-high] = byte(unit>>8), byte(unit)
		b = append(b, pair[:]...)
	}
	return b
}

func inZstd(t *testing.T, content []byte) []byte {
	t.Helper()
	w, err := zstd.NewWriter(nil)
	if err != nil {
		t.Fatal(err)
	}
	return w.EncodeAll(content, nil)
}

func TestEncodingsAndCompressions(t *testing.T) {
	const text = "{\"a\":\"naïve 🎈 東\"}\r\n{\"b\":2}\r\n"
	want := "{\"a\":\"naïve 🎈 東\"}\n{\"b\":2}"
	packed := inZstd(t, []byte(text))
	forms := map[string][]byte{
		"UTF-16 of PowerShell": inUTF16("\ufeff"+text, 1), "UTF-16, high byte first": inUTF16("\ufeff"+text, 0),
		"zstd": packed, "zstd, twice": append(packed, inZstd(t, nil)...),
		"UTF-16 in gzip": zipped(t, inUTF16("\ufeff"+text, 1)),
	}
	if bzip2, err := exec.LookPath("bzip2"); err == nil {
		cmd := exec.Command(bzip2)
		cmd.Stdin = strings.NewReader(text)
		if forms["bzip2"], err = cmd.Output(); err != nil {
			t.Fatal(err)
		}
	}
	for name, form := range forms {
		if got, err := pieces(t, bytes.NewReader(form), Config{}); err != nil || strings.Join(got, "\n") != want {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
	for name, c := range map[string]struct {
		content []byte
		want    string
	}{
		"half a character":    {inUTF16("\ufeff"+text, 1)[:43], "broken off: the file ends in the middle of a UTF-16 character"},
		"half a pair":         {inUTF16("\ufeff{\"a\":\"🎈", 1)[:16], "broken off: the file ends in the middle of a UTF-16 character"},
		"shorter than a mark": {[]byte("{}"), "{}"},
		"lone surrogate":      {append(inUTF16("\ufeff{\"a\":\"", 1), 0, 0xd8, '"', 0, '}', 0), "{\"a\":\"\ufffd\"}"},
		"cut zstd":            {packed[:len(packed)-3], "broken off: the file ends within its compressed data"},
	} {
		if got, err := pieces(t, bytes.NewReader(c.content), Config{}); err != nil || !strings.Contains(strings.Join(got, "\n"), c.want) {
			t.Errorf("%s: %q, %v, want it to contain %q", name, got, err, c.want)
		}
	}
}

// The input stalls in the middle of the second object, and the first one must be published meanwhile.
func TestStreamedObjectsAreNotBuffered(t *testing.T) {
	for _, c := range []struct {
		format Format
		start  []byte
	}{
		{JSON, []byte("{}\n")},
		{JSON, []byte("{}\n{\"a\":\n")},
		{JSON, []byte("[{},{\"a\":{}")},
		{JSON, inUTF16("\ufeff{}\n{", 1)},
		{CSV, []byte("a,b\n1,2\n\"3\n")},
	} {
		r, w := io.Pipe()
		go func() { w.Write(c.start) }()
		_, _, cfg := setup(t, time.Minute)
		cfg.Format, cfg.Key, cfg.Input = c.format, "", r
		cfg.OnAck = func(int, geo.Offset, bool) { w.Close() }
		if result := mustImport(t, cfg); result.Published != 1 {
			t.Errorf("%q: %+v", c.start, result)
		}
	}
}

// An unsupported encoding stops the run even with policy Skip, which would otherwise drop line after line.
func TestUnsupportedEncodingStopsImport(t *testing.T) {
	_, js, cfg := setup(t, time.Minute)
	const content = "{\"page\":\"one\"}\n{\"page\":\"caf\xe9\"}\n{\"page\":\"two\"}\n"
	cfg.Input = strings.NewReader(content)
	result, err := Run(t.Context(), cfg)
	var stopped *Stopped
	if !errors.As(err, &stopped) || !errors.Is(err, ErrFormat) || stopped.NextLine != 2 || result.Published != 1 {
		t.Errorf("%v, %+v", err, result)
	}
	cfg.Input, cfg.Dedupe = strings.NewReader(content), true // converting the file will change its IDs
	if result, err = Run(t.Context(), cfg); !errors.Is(err, ErrFormat) || !strings.Contains(err.Error(), "line 2") || result.Published != 0 {
		t.Errorf("with ids of the content: %v, %+v", err, result)
	}
	if got := contents(t, js); len(got) != 1 {
		t.Errorf("the log holds %+v", got)
	}
}

func TestDedupeIgnoresCompressionAndEncoding(t *testing.T) {
	t.Parallel()
	_, js, cfg := setup(t, 500*time.Millisecond)
	cfg.Dedupe = true
	lines := edits(30, 500)
	content := "[" + strings.Join(lines, ",") + "]"
	for i, form := range [][]byte{[]byte(content), inZstd(t, []byte(content)), inUTF16("\ufeff"+content, 1)} {
		cfg.Input = bytes.NewReader(form)
		result := mustImport(t, cfg)
		if i == 0 && result.Published != len(lines) || i > 0 && result.AlreadyThere != len(lines) {
			t.Fatalf("run %d: %+v", i+1, result)
		}
		awaitDedupeExpiry(t, js)
	}
	expectOnce(t, contents(t, js), lines)
}

func TestDigestHandlesSplitCharacters(t *testing.T) {
	const text = "東\n🎈,é\n"
	sum := sha256.Sum256([]byte(text))
	id, _, err := digest(t.Context(), bufio.NewReader(iotest.OneByteReader(strings.NewReader(text))), func() {})
	if err != nil || string(id) != hex.EncodeToString(sum[:8]) {
		t.Errorf("%s, %v", id, err)
	}
}

// Objects that share a line have numbers beyond the file's last line.
func TestDedupeFindsObjectsSideBySide(t *testing.T) {
	_, _, cfg := setup(t, time.Minute)
	cfg.Key, cfg.Dedupe = "", true
	content := strings.Repeat("{}", 99) + "\n"
	cfg.Input = strings.NewReader(content)
	mustImport(t, cfg)
	cfg.Input = strings.NewReader(content)
	cfg.OnAck = func(line int, _ geo.Offset, _ bool) { t.Errorf("line %d was sent again", line) }
	if result := mustImport(t, cfg); result.AlreadyThere != 99 {
		t.Errorf("%+v", result)
	}
}

func TestObjectsInMixedLayoutsAreImportedWhole(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var file strings.Builder
		var want []string
		for n := range rapid.IntRange(1, 6).Draw(t, "objects") {
			object := fmt.Sprintf(`{"id":%d,"items":[{"sku":"a"},{}],"note":"]}\"{"}`, n)
			var indented bytes.Buffer
			_ = json.Indent(&indented, []byte(object), "", rapid.SampledFrom([]string{"", " ", "\t"}).Draw(t, "indent"))
			file.WriteString(rapid.SampledFrom([]string{
				object, indented.String(), "[\n" + object + "\n]", "[" + indented.String() + "]",
				strings.NewReplacer("[", "[\n", "},", "}\n,", `{}]`, "\n{}\n]").Replace(object),
			}).Draw(t, "layout"))
			file.WriteString(rapid.SampledFrom([]string{"\n", "\r\n", "\n \n"}).Draw(t, "end"))
			want = append(want, object)
		}
		if got, err := pieces(t, strings.NewReader(file.String()), Config{}); err != nil || !slices.Equal(got, want) {
			t.Fatalf("%s\ngot %q, %v", &file, got, err)
		}
	})
}

func TestRowsAreReadAsEncodingCSVWritesThem(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		field := rapid.StringOfN(rapid.SampledFrom([]rune("a東,;\" \r\n")), 0, 6, -1)
		want := map[string]string{"a": "x" + field.Draw(t, "a"), "b": field.Draw(t, "b")}
		var file bytes.Buffer
		_ = csv.NewWriter(&file).WriteAll([][]string{{"a", "b"}, {want["a"], want["b"]}})
		rows, err := pieces(t, iotest.OneByteReader(&file), Config{Format: CSV})
		var got map[string]string
		if err != nil || len(rows) != 1 || json.Unmarshal([]byte(rows[0]), &got) != nil || !maps.Equal(got, want) {
			t.Fatalf("got %q, %v", rows, err)
		}
	})
}
