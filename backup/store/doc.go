// Package store keeps the objects of backups: in a folder, in a single tar file, or in a bucket of S3.
//
//	s, err := store.Open(ctx, "s3://bucket/geomq")
//	defer store.Discard(s) // does nothing after Close
//	err = s.Put(ctx, "us-east/ORDERS/1", entries, -1)
//	err = s.Close()
//
// Names have slashes, and no part of a name begins with a dot. No name may be the folder of another.
//
// An object is there whole or not at all, whatever dies meanwhile. Put returns once a folder's disk or the
// bucket has the object for good; a single file has nothing before Close. Who puts a name again replaces it.
//
// All methods may be called at once. A single file takes one object after the other: the next Put waits.
package store
