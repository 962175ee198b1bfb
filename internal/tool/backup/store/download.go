package store

import (
	"context"
	"io"

	"github.com/minio/minio-go/v7"
)

// download reads an S3 object, and resumes when a connection breaks.
type download struct {
	bucket *bucket
	ctx    context.Context // the context passed to Get
	name   string

	body     io.ReadCloser
	end      context.CancelFunc
	version  string // the ETag, so that a concurrent overwrite is not mixed in
	at, size int64
	broken   int // consecutive connections that failed without delivering a byte
}

// maxEmptyReads limits consecutive connections that deliver no data.
const maxEmptyReads = 5

func (d *download) open() error {
	ctx, end := withRetryLimit(d.ctx, d.bucket.timeouts.later)
	var options minio.GetObjectOptions
	if d.at > 0 {
		_ = options.SetRange(d.at, 0) // fails only for negative offsets
	}
	if d.version != "" {
		_ = options.SetMatchETag(d.version) // fails only for an empty ETag
	}
	body, info, _, err := d.bucket.client.GetObject(ctx, d.bucket.name, d.bucket.prefix+d.name, options)
	if err != nil {
		err = d.bucket.explain(ctx, err)
		end()
		return err
	}
	d.body = body
	d.end = end
	d.version = info.ETag
	d.size = d.at + info.Size
	return nil
}

func (d *download) Read(p []byte) (int, error) {
	for {
		n, err := d.body.Read(p)
		d.at += int64(n)
		if n > 0 {
			d.broken = 0
			return n, nil
		}
		complete := err == io.EOF && d.at == d.size
		if err == nil || complete {
			return 0, err
		}
		d.broken++
		if d.broken > maxEmptyReads || d.ctx.Err() != nil {
			return 0, d.bucket.explain(d.ctx, noEOF(err))
		}
		d.Close()
		if err := d.open(); err != nil {
			return 0, err
		}
	}
}

// noEOF keeps a closed connection from being mistaken for the end of the object.
func noEOF(err error) error {
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}

func (d *download) Close() error {
	d.end()
	return d.body.Close()
}
