// Package consumers manages the JetStream consumers of groups on a CommitLog. It creates, pauses, resets and removes
// them, and reads their acknowledgement state.
//
//	l := consumers.Of(id, api, waiting, end)
//	c, err := l.MakeConsumer(ctx, consumers.Config{Name: "billing", Topic: "orders.>"})
//	acked, err := l.Acked("billing")
//
// Requests for a consumer's pending messages are forwarded to the broker that leads it, which must run ServeLeader.
//
// # Rules
//
// A consumer is paused, and its members wait (gate.HeldPulls), while its group is assigned to another region. Only a
// paused consumer may be repositioned (ResetConsumer, PositionConsumer), because its first entries would otherwise go to a
// member. Metadata identifies group consumers. Others are left unchanged until ConvertDurable.
//
// The JetStream API can only reset a consumer to its lowest unacknowledged offset. The broker that leads the consumer
// then records the later unacknowledged messages as deliveries, and the rest as acknowledged. Fetching and returning
// them instead would count as deliveries and compete with members. Recreating the consumer would terminate some
// clients.
//
// The info of a paused consumer shows a stale position. The current one is in geomq group show.
//
// # Failure
//
// Every step can be interrupted and repeated. State that the JetStream API does not expose is read from the server's
// file. If its format is unknown, the error is ErrAcked.
package consumers
