// Package ingest provides the subjects at which Appenders write logs, and finds a log's exact end after all messages in
// flight.
//
//	prefix, err := l.Prefix(ctx)
//	end, err := l.ExactEnd(ctx, prefix)
//
// The subjects are derived from the deployment's secret. TakeOver gives a replica a unique subject, so that entries
// still in flight from an earlier Appender cannot be stored.
package ingest
