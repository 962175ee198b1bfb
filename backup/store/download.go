package store

import (
	"context"
	"io"

	"github.com/minio/minio-go/v7"
)

// download reads an object of a bucket, and goes on where it was when a connection breaks.
type download struct {
	bucket *bucket
	ctx    context.Context // as Get was given it
	name   string

	body     io.ReadCloser
	end      context.CancelFunc
	version  string // the ETag: what is put meanwhile isn't mixed in
	at, size int64
	broken   int // connections in a row that broke before any byte came
}

// breaks is how many connections in a row may bring nothing.
const breaks = 5

func (d *download) open() error {
	ctx, end := patient(d.ctx, d.bucket.limits.later)
	var options minio.GetObjectOptions
	if d.at > 0 {
		_ = options.SetRange(d.at, 0) // which fails for negative numbers
	}
	if d.version != "" {
		_ = options.SetMatchETag(d.version) // which fails for an empty one
	}
	body, info, _, err := d.bucket.client.GetObject(ctx, d.bucket.name, d.bucket.prefix+d.name, options)
	if err != nil {
		err = d.bucket.explain(ctx, err)
		end()
		return err
	}
	d.body, d.end, d.version, d.size = body, end, info.ETag, d.at+info.Size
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
		if err == nil || d.at == d.size && err == io.EOF {
			return 0, err
		}
		if d.broken++; d.broken > breaks || d.ctx.Err() != nil {
			return 0, d.bucket.explain(d.ctx, notEnd(err))
		}
		d.Close()
		if err := d.open(); err != nil {
			return 0, err
		}
	}
}

// notEnd keeps the end of a connection from being taken for that of the object.
func notEnd(err error) error {
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}

func (d *download) Close() error {
	d.end()
	return d.body.Close()
}
