//go:build slow && stores

package stores

import (
	"archive/tar"
	"compress/gzip"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/klauspost/compress/zstd"
)

// pack writes a directory to the archive of a fixture. It keeps hard links, which checkpoints consist of.
func pack(dir, fixture string) error {
	file, err := os.Create(filepath.Join(fixture, "data.tar.zst"))
	if err != nil {
		return err
	}
	defer file.Close()
	// The window spans several nodes, whose files are nearly equal.
	compressed, err := zstd.NewWriter(file, zstd.WithEncoderLevel(zstd.SpeedBestCompression), zstd.WithWindowSize(32<<20))
	if err != nil {
		return err
	}
	files := tar.NewWriter(compressed)
	names := map[uint64]string{} // by inode
	err = fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		if info.IsDir() {
			return files.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: name, Mode: 0o700})
		}
		inode := info.Sys().(*syscall.Stat_t).Ino
		if first, ok := names[inode]; ok {
			return files.WriteHeader(&tar.Header{Typeflag: tar.TypeLink, Name: name, Linkname: first})
		}
		names[inode] = name
		data, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			return err
		}
		if err := files.WriteHeader(&tar.Header{Name: name, Mode: 0o600, Size: int64(len(data))}); err != nil {
			return err
		}
		_, err = files.Write(data)
		return err
	})
	return errors.Join(err, files.Close(), compressed.Close(), file.Close())
}

// unpack extracts the archive of a fixture into a directory.
func unpack(fixture, dir string) error {
	if file, err := os.Open(filepath.Join(fixture, "data.tar.gz")); err == nil {
		defer file.Close()
		archive, err := gzip.NewReader(file)
		if err != nil {
			return err
		}
		return extract(tar.NewReader(archive), dir)
	}
	file, err := os.Open(filepath.Join(fixture, "data.tar.zst"))
	if err != nil {
		return err
	}
	defer file.Close()
	archive, err := zstd.NewReader(file)
	if err != nil {
		return err
	}
	defer archive.Close()
	return extract(tar.NewReader(archive), dir)
}

func extract(files *tar.Reader, dir string) error {
	for {
		header, err := files.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		path := filepath.Join(dir, header.Name)
		switch header.Typeflag {
		case tar.TypeDir:
			err = os.MkdirAll(path, 0o700)
		case tar.TypeLink:
			err = os.Link(filepath.Join(dir, header.Linkname), path)
		default:
			err = writeFile(path, files)
		}
		if err != nil {
			return err
		}
	}
}

func writeFile(path string, from io.Reader) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	file, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(file, from)
	return errors.Join(err, file.Close())
}
