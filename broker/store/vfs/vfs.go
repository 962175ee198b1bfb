// Package vfs is the file system of the storage engine. Package vfstest has a fake that injects faults.
//
// A file's bytes are durable after File.Sync, and a name is durable after SyncDir of its directory. Neither implies the other.
// After a failed Sync, the unsynced bytes may be lost although they can still be read, and although a later Sync succeeds.
// The same holds for names after a failed SyncDir. Only writing the bytes again, or creating the name again, repairs that.
package vfs

import (
	"errors"
	"io"
	"syscall"

	"geomq/internal/sys"
)

// FS is a directory tree. Names are relative to its root, which is ".", and are separated by slashes. Errors match those of
// package io/fs. An FS and its files are safe for concurrent use.
type FS interface {
	// Create creates an empty file. It fails if the name exists.
	Create(name string) (File, error)
	// Open opens an existing file for reading and writing.
	Open(name string) (File, error)
	// Remove removes a file or an empty directory.
	Remove(name string) error
	// Rename renames a file or a directory within its directory, and atomically replaces a file that has the new name.
	Rename(from, to string) error
	// Mkdir creates a directory. It fails if the name exists.
	Mkdir(name string) error
	// List returns the sorted names in a directory.
	List(dir string) ([]string, error)
	// SyncDir makes the names in a directory durable.
	SyncDir(dir string) error
	// Free returns the number of bytes that can still be written.
	Free() (int64, error)
}

// File is an open file. An error of Close counts as a lost write.
type File interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	Size() (int64, error)
	Truncate(size int64) error
	// Sync makes the file's bytes and its size durable.
	Sync() error
}

// Evict removes a file's clean pages from the page cache, if its file system has one. It never fails.
func Evict(f File) error {
	if cached, ok := f.(osFile); ok {
		sys.Evict(cached.Name())
	}
	return nil
}

// IsFull reports whether an operation has failed because the disk is full.
func IsFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}
