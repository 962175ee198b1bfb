package importer

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"geomq/geo"
)

func TestSeparatorAndLineEndingAreDetected(t *testing.T) {
	// ¦ stands for the separator, and ¶ for the line ending.
	const table = "id¦\"a;b|c\td\"¶1¦\"x,y;z\t|\"¶¶2¦\"p\r\nq\"¶3¶4¦\"r\rs\"¶"
	want := []string{
		`{"id":"1","a;b|c\td":"x,y;z\t|"}`, `{"id":"2","a;b|c\td":"p\r\nq"}`,
		`!line 7: not a row of the table: 1 fields, the header has 2`, `{"id":"4","a;b|c\td":"r\rs"}`,
	}
	for _, separator := range []string{",", ";", "\t", "|"} {
		for _, ending := range []string{"\n", "\r\n", "\r"} {
			for _, first := range []string{"¶", "\ufeff¦¶", "\ufeffsep=¦¶"} {
				text := strings.NewReplacer("¦", separator, "¶", ending).Replace(first + table)
				for form, in := range map[string]io.Reader{
					"byte by byte":   iotest.OneByteReader(strings.NewReader(text)),
					"UTF-16 in gzip": bytes.NewReader(zipped(t, inUTF16("\ufeff"+strings.TrimPrefix(text, "\ufeff"), 1))),
				} {
					if got, err := pieces(t, in, Config{Format: CSV}); err != nil || !slices.Equal(got, want) {
						t.Errorf("%q, %s: got %q, %v", text, form, got, err)
					}
				}
			}
		}
	}
}

func TestChoiceBetweenSeparators(t *testing.T) {
	for _, c := range []struct {
		name, content string
		separator     rune
		lastRow       string
	}{
		{"decimal commas", "a;b\n1,5;2,5\n", 0, `{"a":"1,5","b":"2,5"}`},
		{"comma in a name", "a\tb, c\n1\t2\n", 0, `{"a":"1","b, c":"2"}`},
		{"comma in a quoted name", "\"a, b\";c\n1,5;2\n", 0, `{"a, b":"1,5","c":"2"}`},
		{"rows decide", "a;b\tc\n1\t2\n", 0, `{"a;b":"1","c":"2"}`},
		{"one row is enough for commas", "a;b,c\n1;2\n3;4\n5,6\n", 0, `{"a;b":"5","c":"6"}`},
		{"one column", "tags\na;b\nc\n", 0, `{"tags":"c"}`},
		{"one column of lists", "tags\na;b\nc\nd;e;f\ng;h\n", 0, `{"tags":"g;h"}`},
		{"one column that ends with a list", "tags\na\nb;c\n", 0, `{"tags":"b;c"}`},
		{"lists after a malformed row", "id,tags\noops\n1,a;b\n2,c;d\n", 0, `{"id":"2","tags":"c;d"}`},
		{"explicit, with one column of pairs", "tags\na;b\nc;d\n", ',', `{"tags":"c;d"}`},
		{"explicit, with one column", "tags\na;b\n1;2\n", ',', `{"tags":"1;2"}`},
		{"CR is text in a file with LF", "a,b\n1\r2,3\n", 0, `{"a":"1\r2","b":"3"}`},
		{"LF at the end of a file with CR", "a,b\r1,2\r3,4\n", 0, `{"a":"3","b":"4"}`},
		{"explicit", "a;b,c\r1;2,3\r", ';', `{"a":"1","b,c":"2,3"}`},
		{"explicit, with a wrong declaration", "sep=;\na,b\n1,2\n", ',', `{"a":"1","b":"2"}`},
		{"explicit, with a correct declaration", "sep=;\na;b\n1;2\n", ',', `{"a":"1","b":"2"}`},
	} {
		got, err := pieces(t, strings.NewReader(c.content), Config{Format: CSV, Separator: c.separator})
		if err != nil || len(got) == 0 || got[len(got)-1] != c.lastRow {
			t.Errorf("%s: got %q, %v, want the last row %s", c.name, got, err, c.lastRow)
		}
	}
}

func TestAmbiguousTableIsRefusedBeforeItsFirstRow(t *testing.T) {
	for content, want := range map[string]string{
		"Orders\na,b\n1,2\n":                       "title",
		"Orders\rMarch\r\ra,b\r1,2\r":              "title",
		"Orders,,\nMarch,,\na,b,c\n1,2,3\n":        "title",
		"Edits, May\npage;user\nA;ann\nB, C;bob\n": "table below it",
		"Edits\n\npage\tuser\nB, C\tbob\n":         "table below it",
		"Orders\rid;total\r1;12;;\r":               "table below it",
		"tags\na;b\nc;d\n":                         "--separator ','",
		"point\n1;2\n3;4\n":                        "--separator ','",
		"a, b;c\n1;2\n3,5;4\n":                     "--separator ';'",
		"Orders;;\na;b;c\n1;2;3\n":                 "title",
		"Orders; March\na,b\n1,2\n3,x;y\n":         "title",
		"Account;7\nMonth;3\na;b;c\n1;2;3\n4;5;6":  "title",
		"a;b\tc\n1;2\t3\n":                         `both ';' and '\t'`,
		"a;a\n1;2\n":                               "name of column 1",
		"a,b\r,c\n1,2\r,3\n":                       "mixes CR and LF",
	} {
		_, err := pieces(t, strings.NewReader(content), Config{Format: CSV})
		if !errors.Is(err, ErrFormat) || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want it to contain %q", content, err, want)
		}
	}
	if got, err := pieces(t, strings.NewReader("a;b\n1;2\n"), Config{Format: CSV, Separator: ','}); !errors.Is(err, ErrFormat) {
		t.Errorf("the explicit separator was replaced: %q, %v", got, err)
	}
}

func TestStreamedRowsWithCommasAreNotBuffered(t *testing.T) {
	rest := strings.NewReader("3,4\n")
	plain, err := (&input{raw: io.MultiReader(strings.NewReader("a,b\r\n1,2\r\n"), rest)}).open()
	if err != nil {
		t.Fatal(err)
	}
	s, err := split(plain, 200, &Config{Format: CSV})
	if err != nil {
		t.Fatal(err)
	}
	if p, err := s.next(); err != nil || !p.object || rest.Len() == 0 {
		t.Errorf("%q, %v, with %d bytes of the next row unread", p.text, err, rest.Len())
	}
}

func TestDedupeFindsRowsThatEndWithCR(t *testing.T) {
	_, _, cfg := setup(t, time.Minute)
	cfg.Format = CSV
	cfg.Dedupe = true
	const content = "page;n\rone;1\rtwo;2\r"
	cfg.Input = strings.NewReader(content)
	mustImport(t, cfg)
	cfg.Input = strings.NewReader(content)
	cfg.OnAck = func(line int, _ geo.Offset, _ bool) { t.Errorf("line %d was sent again", line) }
	if result := mustImport(t, cfg); result.AlreadyThere != 2 {
		t.Errorf("%+v", result)
	}
}

func TestLateRowWithSeveralFieldsIsNotATruncation(t *testing.T) {
	_, _, cfg := setup(t, time.Minute)
	cfg.Format = CSV
	cfg.Input = strings.NewReader("page\n" + strings.Repeat("one\n", 200) + "a,b\n")
	result, err := Run(t.Context(), cfg)
	if !errors.Is(err, ErrFormat) || result.Truncated() || result.Published != 200 || result.NextLine != 202 {
		t.Errorf("%v, %+v", err, result)
	}
}
