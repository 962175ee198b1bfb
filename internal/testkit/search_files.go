package testkit

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/klauspost/compress/zstd"
)

var zstdMagic = []byte{0x28, 0xb5, 0x2f, 0xfd}

// FilesWith returns the files below dir that have a text, in plain or in a zstd frame at any position. The text must be random: S2
// then stores its first occurrence in a block unchanged. Files may be removed meanwhile.
func FilesWith(t testing.TB, dir, text string) (paths []string) {
	t.Helper()
	decoder, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1))
	if err != nil {
		t.Fatal(err)
	}
	defer decoder.Close()
	err = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		var data []byte
		if err == nil && d.Type().IsRegular() && d.Name() != "ballast" {
			data, err = os.ReadFile(path)
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if contains(decoder, data, []byte(text)) {
			paths = append(paths, path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return paths
}

func contains(decoder *zstd.Decoder, data, text []byte) bool {
	if bytes.Contains(data, text) {
		return true
	}
	for at := bytes.Index(data, zstdMagic); at >= 0; at = bytes.Index(data, zstdMagic) {
		if decoder.Reset(bytes.NewReader(data[at:])) == nil {
			plain, _ := io.ReadAll(decoder) // it fails at the bytes after the frame
			if bytes.Contains(plain, text) {
				return true
			}
		}
		data = data[at+len(zstdMagic):]
	}
	return false
}
