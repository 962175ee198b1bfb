// Package consumers looks after the consumers that groups have on a CommitLog: makes, pauses and removes
// them, gives them a position, and reads what their members have done.
//
//	l := consumers.Of(id, api, waiting, end)
//	err := l.MakeConsumer(ctx, consumers.Config{Name: "billing", Topic: "orders.>"})
//	acked, err := l.Acked("billing")
//
// # Rules
//
// A consumer is paused while its group works elsewhere, and its members wait (package members). Only a paused
// one is given a position (ResetConsumer, PrimeConsumer): its first entries would else go to a member. Whose
// consumer it is, its metadata says; one that somebody else has made is left alone, until ConvertDurable.
//
// # Failure
//
// Each step may be broken off anywhere and done again. What JetStream's API doesn't tell is read from the
// server's own file; where that has another form, the error is private.ErrAcked.
package consumers
