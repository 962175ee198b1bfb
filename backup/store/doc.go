// Package store stores backup objects in a directory, a tar file or an S3 bucket.
//
//	s, err := store.Open(ctx, "s3://bucket/geomq")
//	defer store.Discard(s) // does nothing after Close
//	err = s.Put(ctx, "us-east/ORDERS/1", entries, -1)
//	err = s.Close()
//
// Names are slash-separated, and no element may start with a dot. A name must not be the parent directory of another.
//
// Put is atomic, even across crashes, and replaces an existing object. For directories and buckets, the object is
// durable when Put returns; a tar file is not durable until Close.
//
// All methods are safe for concurrent use. A tar file serializes calls to Put.
package store
