package importer

import (
	"bufio"
	"compress/bzip2"
	"errors"
	"fmt"
	"io"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
)

// compressions lists the supported compression formats by magic number.
var compressions = []struct {
	magic string
	cause Cause
	open  func(io.Reader) (io.Reader, error)
}{
	{"\x1f\x8b", Damaged, func(r io.Reader) (io.Reader, error) { return gzip.NewReader(r) }},
	{"\x28\xb5\x2f\xfd", Broken, func(r io.Reader) (io.Reader, error) {
		return zstd.NewReader(r, zstd.WithDecoderConcurrency(1)) // so that it needs no Close
	}},
	{"BZh", Broken, func(r io.Reader) (io.Reader, error) { return bzip2.NewReader(r), nil }},
}

// unsupportedFormats lists formats that the user must convert first, by magic number and its offset.
var unsupportedFormats = []struct {
	at          int
	magic, name string
}{
	{0, "PK\x03\x04", "a zip archive or an Excel file; unpack it, or save the sheet as CSV"},
	{0, "\xfd7zXZ\x00", "compressed with xz; unpack it, e.g. xz -dc FILE | geomq import -"},
	{0, "7z\xbc\xaf\x27\x1c", "a 7z archive; unpack it"},
	{0, "\x04\x22\x4d\x18", "compressed with lz4; unpack it, e.g. lz4 -dc FILE | geomq import -"},
	{0, "\xff\x06\x00\x00sNaPpY", "compressed with snappy; unpack it"},
	{0, "PAR1", "a Parquet file; export it as lines of JSON or as CSV"},
	{0, "Obj\x01", "an Avro file; export it as lines of JSON"},
	{0, "\xff\xfe\x00\x00", "text in UTF-32; convert it, e.g. iconv -f UTF-32 -t UTF-8"},
	{257, "ustar", "a tar archive; unpack it, and import the files in it"},
}

// decode decompresses the input and converts UTF-16 to UTF-8. It blocks for no more input than it needs to detect the
// format.
func (in *input) decode(r *bufio.Reader) (*bufio.Reader, error) {
	for _, p := range compressions {
		if hasMagic(r, 0, p.magic) {
			in.compressionCause = p.cause
			r = bufio.NewReaderSize(&lazyDecompressor{compressed: r, open: p.open}, readBuffer)
			break
		}
	}
	for _, f := range unsupportedFormats {
		if hasMagic(r, f.at, f.magic) {
			return nil, fmt.Errorf("%w: it is %s", ErrFormat, f.name)
		}
	}
	switch start, _ := r.Peek(2); {
	case len(start) < 2:
	case start[0] == 0xff && start[1] == 0xfe, start[0] != 0 && start[1] == 0:
		return bufio.NewReaderSize(&utf16Reader{in: r, high: 1}, readBuffer), nil
	case start[0] == 0xfe && start[1] == 0xff, start[0] == 0 && start[1] != 0:
		return bufio.NewReaderSize(&utf16Reader{in: r, low: 1}, readBuffer), nil
	}
	return r, nil
}

// hasMagic reports whether r has magic at the given offset. It does not block on input that arrives line by line.
func hasMagic(r *bufio.Reader, at int, magic string) bool {
	start, _ := r.Peek(1)
	if at == 0 && len(start) == 1 && start[0] == magic[0] {
		start, _ = r.Peek(len(magic))
	} else {
		start, _ = r.Peek(min(r.Buffered(), at+len(magic)))
	}
	return len(start) == at+len(magic) && string(start[at:]) == magic
}

// lazyDecompressor opens the compressed stream on the first Read, so that a corrupt header is reported in the same way
// as a corrupt body.
type lazyDecompressor struct {
	compressed io.Reader
	open       func(io.Reader) (io.Reader, error)
	plain      io.Reader
	err        error
}

func (d *lazyDecompressor) Read(p []byte) (int, error) {
	if d.plain == nil && d.err == nil {
		d.plain, d.err = d.open(d.compressed)
		if d.err == io.EOF {
			d.err = io.ErrUnexpectedEOF
		}
	}
	if d.err != nil {
		return 0, d.err
	}
	return d.plain.Read(p)
}

// loneSurrogate represents an unpaired surrogate.
const loneSurrogate rune = -1

var errTruncatedUTF16 = errors.New("the file ends in the middle of a UTF-16 character")

// utf16Reader converts UTF-16 to UTF-8 and drops the byte-order mark. An invalid character becomes an invalid UTF-8
// byte.
type utf16Reader struct {
	in        *bufio.Reader
	low, high int // byte positions within a code unit
	begun     bool
}

func (u *utf16Reader) Read(p []byte) (n int, err error) {
	for n+utf8.UTFMax <= len(p) {
		if n > 0 && u.in.Buffered() < 4 {
			return n, nil // do not block on streamed input
		}
		r, err := u.rune()
		if err != nil {
			return n, err
		}
		switch {
		case r == '\ufeff' && !u.begun:
		case r == loneSurrogate:
			p[n] = 0xff
			n++
		default:
			n += utf8.EncodeRune(p[n:], r)
		}
		u.begun = true
	}
	return n, nil
}

func (u *utf16Reader) rune() (rune, error) {
	first, err := u.unit()
	if err != nil || !utf16.IsSurrogate(first) {
		return first, err
	}
	second, _ := u.in.Peek(2)
	if len(second) < 2 {
		return loneSurrogate, nil
	}
	r := utf16.DecodeRune(first, u.of(second))
	if r == utf8.RuneError { // not a valid pair
		return loneSurrogate, nil
	}
	u.in.Discard(2)
	return r, nil
}

func (u *utf16Reader) unit() (rune, error) {
	b, err := u.in.Peek(2)
	if len(b) == 1 && err == io.EOF {
		return 0, errTruncatedUTF16
	}
	if err != nil {
		return 0, err
	}
	r := u.of(b)
	u.in.Discard(2)
	return r, nil
}

func (u *utf16Reader) of(b []byte) rune { return rune(b[u.high])<<8 | rune(b[u.low]) }
