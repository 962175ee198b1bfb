package store

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"io"
	"time"

	"github.com/minio/minio-go/v7"
)

const (
	// partSize is how much of an object is sent in one request, and held in memory for retries.
	partSize = 16 << 20
	// maxParts is S3's limit for a multipart upload.
	maxParts = 10_000
	// abortTimeout bounds the removal of a failed upload's parts.
	abortTimeout = time.Minute
)

// Put sends an object that is smaller than a part in one request, and any other as a multipart upload. It splits
// the object itself, because minio-go never uses multipart uploads with Google Cloud Storage.
func (b *bucket) Put(ctx context.Context, name string, r io.Reader, size int64) error {
	ctx, end := withRetryLimit(ctx, b.timeouts.later)
	defer end()
	key := b.prefix + name
	parts := &partReader{r: r, size: max(partSize, (size+maxParts-1)/maxParts)}
	if err := parts.next(); err != nil {
		return err
	}
	if parts.len() < parts.size {
		_, err := b.client.PutObject(ctx, b.name, key, parts.body(), parts.len(), parts.md5(), "", minio.PutObjectOptions{})
		return b.explain(ctx, err)
	}
	id, err := b.client.NewMultipartUpload(ctx, b.name, key, minio.PutObjectOptions{})
	if err != nil {
		return b.explain(ctx, err)
	}
	if err = b.explain(ctx, b.putParts(ctx, key, id, parts)); err != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortTimeout)
		defer cancel()
		ctx, end := withRetryLimit(ctx, b.timeouts.first)
		defer end()
		_ = b.client.AbortMultipartUpload(ctx, b.name, key, id) // otherwise left to the bucket's lifecycle rule
	}
	return err
}

// putParts uploads the current part and all that follow, and completes the upload.
func (b *bucket) putParts(ctx context.Context, key, id string, parts *partReader) error {
	var done []minio.CompletePart
	for number := 1; parts.len() > 0; number++ {
		part, err := b.client.PutObjectPart(ctx, b.name, key, id, number, parts.body(), parts.len(), minio.PutObjectPartOptions{Md5Base64: parts.md5()})
		if err != nil {
			return err
		}
		done = append(done, minio.CompletePart{PartNumber: number, ETag: part.ETag})
		if err := parts.next(); err != nil {
			return err
		}
	}
	_, err := b.client.CompleteMultipartUpload(ctx, b.name, key, id, done, minio.PutObjectOptions{})
	return err
}

// partReader holds one part of an object at a time.
type partReader struct {
	r    io.Reader
	size int64
	part bytes.Buffer
}

// next reads the next part, which is empty at the end of the object.
func (p *partReader) next() error {
	p.part.Reset()
	_, err := p.part.ReadFrom(io.LimitReader(p.r, p.size))
	return err
}

func (p *partReader) len() int64      { return int64(p.part.Len()) }
func (p *partReader) body() io.Reader { return bytes.NewReader(p.part.Bytes()) }

// md5 returns the part's Content-MD5 header, which buckets with Object Lock require.
func (p *partReader) md5() string {
	sum := md5.Sum(p.part.Bytes())
	return base64.StdEncoding.EncodeToString(sum[:])
}
