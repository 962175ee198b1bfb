package importer

import (
	"bufio"
	"compress/bzip2"
	"io"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

const byteOrderMark = "\ufeff"

// decode returns the text of r as UTF-8. Invalid UTF-8 passes unchanged, so that it can be reported with its line.
func (in *input) decode(r *bufio.Reader) io.Reader {
	plain := bufio.NewReaderSize(in.decompress(r), readBuffer)
	if hasAt(plain, 0, byteOrderMark) {
		return plain // message IDs are a hash that covers the mark of UTF-8, which BOMOverride would remove
	}
	return transform.NewReader(plain, &wholeCharacters{Transformer: unicode.BOMOverride(transform.Nop)})
}

// wholeCharacters reports input that ends within a character. The decoder would replace the rest with U+FFFD, and a
// truncated row would then be published as if it were complete.
type wholeCharacters struct {
	transform.Transformer
	started bool // the decoder has consumed input, so it no longer waits for a byte-order mark
}

func (w *wholeCharacters) Transform(dst, src []byte, atEOF bool) (written, read int, err error) {
	tooShortForMark := !w.started && len(src) < len(byteOrderMark)
	written, read, err = w.Transformer.Transform(dst, src, atEOF && tooShortForMark)
	w.started = w.started || read > 0
	if atEOF && err == transform.ErrShortSrc {
		err = errTruncatedUTF16
	}
	return written, read, err
}

// decompress returns the content of r, which may be compressed.
func (in *input) decompress(r *bufio.Reader) io.Reader {
	var plain io.Reader
	var err error
	switch {
	case hasAt(r, 0, "\x1f\x8b"):
		in.compressionCause = Damaged
		plain, err = gzip.NewReader(r)
	case hasAt(r, 0, "\x28\xb5\x2f\xfd"):
		plain, err = zstd.NewReader(r, zstd.WithDecoderConcurrency(1)) // so that it needs no Close
	case hasAt(r, 0, "BZh") && (hasAt(r, 4, "1AY&SY") || hasAt(r, 4, "\x17rE8P\x90")):
		// Text can begin with "BZh" too, so the magic number of the first block, or of the end, must follow.
		plain = bzip2.NewReader(r)
	default:
		plain = r
	}
	// A corrupt header is reported in the same way as a corrupt body.
	return &stickyReader{from: plain, err: err}
}

// hasAt reports whether r has text at the given offset. It waits for no byte after the first that differs.
func hasAt(r *bufio.Reader, offset int, text string) bool {
	for i := range len(text) {
		ahead, err := r.Peek(offset + i + 1)
		if err != nil || ahead[offset+i] != text[i] {
			return false
		}
	}
	return true
}

// stickyReader repeats the first error of from, so that reading ahead cannot hide it.
type stickyReader struct {
	from io.Reader
	err  error
}

func (r *stickyReader) Read(p []byte) (n int, err error) {
	if r.err == nil {
		n, r.err = r.from.Read(p)
	}
	return n, r.err
}
