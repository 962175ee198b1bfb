package store

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/minio/minio-go/v7"
)

// A Remnant is stored content that List does not show.
type Remnant struct {
	// Name is that of its object or file, and Kind says what it is.
	Name, Kind string
	// Remove deletes it for good.
	Remove func(context.Context) error
}

// IsSingleFile reports whether a store is a tar file, whose objects cannot be changed.
func IsSingleFile(s Store) bool {
	_, is := unwrapped(s).(*file)
	return is
}

// Unfinished returns the writes that are in progress or were interrupted. In a bucket, those are the uploads with a prefix.
func Unfinished(ctx context.Context, s Store, prefix string) ([]Remnant, error) {
	switch s := unwrapped(s).(type) {
	case dirStore:
		return s.temporaryFiles()
	case *bucket:
		return s.uploads(ctx, prefix)
	}
	return nil, nil
}

// OldVersions returns the content that a versioned bucket keeps of the deleted and replaced objects with a prefix.
func OldVersions(ctx context.Context, s Store, prefix string) ([]Remnant, error) {
	if b, is := unwrapped(s).(*bucket); is {
		return b.oldVersions(ctx, prefix)
	}
	return nil, nil
}

// emptyObjectBytes is the size of a marker, which has no content. Removing its temporary file would only make its writer fail.
const emptyObjectBytes = 2

func (s dirStore) temporaryFiles() (found []Remnant, _ error) {
	entries, err := os.ReadDir(string(s))
	if err != nil {
		return nil, err
	}
	for _, entry := range entries {
		info, err := entry.Info()
		if err != nil || !isTemporary(entry.Name()) || info.Size() <= emptyObjectBytes { // after an error it has been renamed
			continue
		}
		found = append(found, Remnant{Name: entry.Name(), Kind: "temporary file", Remove: func(context.Context) error {
			if err := os.Remove(filepath.Join(string(s), entry.Name())); !errors.Is(err, fs.ErrNotExist) {
				return err
			}
			return nil
		}})
	}
	return found, nil
}

func (b *bucket) uploads(ctx context.Context, prefix string) (found []Remnant, _ error) {
	ctx, end := withRetryLimit(ctx, b.timeouts.later)
	defer end()
	var page minio.ListMultipartUploadsResult
	for more := true; more; more = page.IsTruncated {
		var err error
		page, err = b.client.ListMultipartUploads(ctx, b.name, b.prefix+prefix, page.NextKeyMarker, page.NextUploadIDMarker, "", 1000)
		if hasCode(err, "NotImplemented") {
			return nil, nil
		}
		if err != nil {
			return nil, fmt.Errorf("list the incomplete uploads (s3:ListBucketMultipartUploads): %w", b.explain(ctx, err))
		}
		for _, upload := range page.Uploads {
			found = append(found, b.remnant(upload.Key, "incomplete upload", func(ctx context.Context) error {
				return b.client.AbortMultipartUpload(ctx, b.name, upload.Key, upload.UploadID)
			}))
		}
	}
	return found, nil
}

func (b *bucket) oldVersions(ctx context.Context, prefix string) (found []Remnant, _ error) {
	ctx, end := withRetryLimit(ctx, b.timeouts.later)
	defer end()
	versioning, err := b.client.GetBucketVersioning(ctx, b.name)
	neverVersioned := err == nil && versioning.Status == ""
	if neverVersioned || hasCode(err, "NotImplemented") { // after any other error, the listing may still be allowed
		return nil, nil
	}
	options := minio.ListObjectsOptions{Prefix: b.prefix + prefix, Recursive: true, WithVersions: true}
	for version := range b.client.ListObjectsIter(ctx, b.name, options) {
		if version.Err != nil {
			return nil, fmt.Errorf("list the old versions of objects (s3:ListBucketVersions): %w", b.explain(ctx, version.Err))
		}
		if version.IsLatest || version.IsDeleteMarker {
			continue
		}
		found = append(found, b.remnant(version.Key, "version "+version.VersionID, func(ctx context.Context) error {
			return b.client.RemoveObject(ctx, b.name, version.Key, minio.RemoveObjectOptions{VersionID: version.VersionID})
		}))
	}
	return found, context.Cause(ctx)
}

func (b *bucket) remnant(key, kind string, remove func(context.Context) error) Remnant {
	return Remnant{Name: strings.TrimPrefix(key, b.prefix), Kind: kind, Remove: func(ctx context.Context) error {
		ctx, end := withRetryLimit(ctx, b.timeouts.later)
		defer end()
		switch err := remove(ctx); {
		case hasCode(err, "NoSuchUpload"), hasCode(err, "NoSuchVersion"), hasCode(err, "NoSuchKey"):
			return nil
		case hasCode(err, "AccessDenied"):
			return errors.New("the server refuses to delete it: it is under object lock, or the access key lacks s3:DeleteObjectVersion or s3:AbortMultipartUpload")
		default:
			return b.explain(ctx, err)
		}
	}}
}

func hasCode(err error, code string) bool {
	answer, isAnswer := errors.AsType[minio.ErrorResponse](err)
	return isAnswer && answer.Code == code
}
