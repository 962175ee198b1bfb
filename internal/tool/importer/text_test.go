package importer

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"errors"
	"io"
	"runtime"
	"slices"
	"strings"
	"testing"
)

func TestTextThatResemblesAMagicNumberIsImported(t *testing.T) {
	padding := strings.Repeat("x", 125)
	for content, want := range map[string][]string{
		"PAR1,PAR2\n1,2\n": {`{"PAR1":"1","PAR2":"2"}`},
		"BZh9,n\n1,2\n":    {`{"BZh9":"1","n":"2"}`},
		// A tar archive has "ustar" at byte 257.
		"dip\n" + padding + "\n" + padding + "\nmustard\n": {`{"dip":"` + padding + `"}`, `{"dip":"` + padding + `"}`, `{"dip":"mustard"}`},
	} {
		if got, err := pieces(t, strings.NewReader(content), Config{Format: CSV}); err != nil || !slices.Equal(got, want) {
			t.Errorf("%.20q: got %q, %v", content, got, err)
		}
	}
}

func TestInputThatIsNotTextIsRefusedBeforeItsFirstObject(t *testing.T) {
	const text = "{\"a\":1}\n{\"b\":2}\n"
	var tarred, stored bytes.Buffer
	archive := tar.NewWriter(&tarred)
	_ = archive.WriteHeader(&tar.Header{Name: "orders.json", Size: int64(len(text))})
	_, _ = io.WriteString(archive, text)
	_ = archive.Close()
	folder := zip.NewWriter(&stored)
	file, _ := folder.CreateHeader(&zip.FileHeader{Name: "orders.json", Method: zip.Store})
	_, _ = io.WriteString(file, text)
	_ = folder.Close()

	for name, content := range map[string][]byte{
		"tar":                      tarred.Bytes(),
		"tar in gzip":              zipped(t, tarred.Bytes()),
		"zip":                      stored.Bytes(),
		"xz":                       []byte("\xfd7zXZ\x00\x00\x04"),
		"Parquet":                  []byte("PAR1\x15\x04\x15\x10\x15\x14L\x15\x02\x15\x00"),
		"UTF-32":                   []byte("\xff\xfe\x00\x00{\x00\x00\x00}\x00\x00\x00"),
		"UTF-16LE without its BOM": inUTF16(text, 1),
		"UTF-16BE without its BOM": inUTF16(text, 0),
	} {
		for _, format := range []Format{JSON, CSV} {
			got, err := pieces(t, bytes.NewReader(content), Config{Format: format})
			if len(got) > 0 || !errors.Is(err, ErrFormat) || !strings.Contains(err.Error(), "not text") {
				t.Errorf("%s as %s: %q, %v", name, format, got, err)
			}
		}
	}
}

// A crash, or the rotation of a file that is being written, leaves zeros in a file of text.
func TestZerosInTextCostOneLine(t *testing.T) {
	got, err := pieces(t, strings.NewReader("\x00\x00\x00{}\n{\"a\":1}\n{\"b\x00\x00\n{\"c\":3}\n"), Config{})
	if err != nil || len(got) != 4 || got[1] != `{"a":1}` || got[3] != `{"c":3}` {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestTableWithATitleIsNotReadAsOneColumn(t *testing.T) {
	for _, table := range []string{
		"Customers\nname¦city\nann¦Oslo\nbob¦Rome\n",
		"Customers\nname¦city\n",
		"Customers\n\nMarch\nPrinted by ann\nFinal\n\nname¦city\nann¦Oslo\n",
		"Customers\nname¦city\nann¦Oslo\nbob¦Rome\nEnd of report\n",
		"Customers\nname¦city\nNorth\nann¦Oslo\nSouth\nbob¦Rome\neve¦Bari\n",
		"Customers\nname¦city¦note\nann¦Oslo\nbob¦Rome¦new¦late\n",
		"\"Customers\"\n\"name\"¦\"city\"\n\"ann\"¦\"Oslo\"\n",
		"Sales\n2025¦2026\n1¦2\n",
		"Customers\n¦name¦name\nx¦ann¦bob\n",
	} {
		for _, separator := range []string{",", ";", "\t", "|"} {
			for _, ending := range []string{"\n", "\r\n", "\r"} {
				content := strings.NewReplacer("¦", separator, "\n", ending).Replace(table)
				got, err := pieces(t, strings.NewReader(content), Config{Format: CSV})
				if len(got) > 0 || !errors.Is(err, ErrFormat) || !strings.Contains(err.Error(), "title") {
					t.Errorf("%q: got %q, %v", content, got, err)
				}
			}
		}
	}
}

// allocatedBy returns the number of bytes that f allocates. The calling test must not be parallel.
func allocatedBy(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

// Each of these lines is the valid beginning of a value that the following lines continue. A decoder buffers what it
// reads, so the allocated bytes measure how often the input is read.
func TestSkippingTruncatedLinesTakesLinearWork(t *testing.T) {
	for _, line := range []string{`{"id":2,"customer":`, `{"items":[`, `[`, `[{"a":`, `[{"a":[`, "{\"a\":[\n{},", "[\n0"} {
		allocated := func(count int) uint64 {
			content := "{}\n" + strings.Repeat(line+"\n", count) + "oops\n{}\n"
			var got []string
			var err error
			size := allocatedBy(func() { got, err = piecesWithin(t, 64<<10, strings.NewReader(content), Config{}) })
			if err != nil || len(got) < count || got[len(got)-1] != "{}" {
				t.Fatalf("%q: %d pieces, %v", line, len(got), err)
			}
			return size
		}
		if few, many := allocated(500), allocated(2000); many > 6*few {
			t.Errorf("%q: 500 lines allocate %d bytes, and 2,000 lines %d", line, few, many)
		}
	}
}
