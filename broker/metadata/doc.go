// Package metadata stores a CommitLog's metadata, such as its offset bounds, accepted gaps and retirement. It uses the
// stream's configuration, which every broker of a cluster knows.
//
//	l := metadata.Of(id, stream)
//	err := l.Promised(ctx, seen, ceiling)
//
// A change is durable when its call returns. After an error either value may be in effect, and the call can be
// repeated. A value that cannot be parsed results in ErrMetadata.
package metadata
