// Package consumers manages the consumers of groups on the parts of logs. It creates, pauses, positions and removes them, and
// shows them to clients through the JetStream API.
//
//	l := manager.Log(id, members, end)
//	c, err := l.MakeConsumer(ctx, consumers.Config{Name: "billing", Topic: "orders.>"})
//	acked, err := l.Acked("billing")
//
// A consumer is a cursor (package cursors). In a cluster with a broker that does not support cursors, it is a JetStream consumer
// (package legacy). A [Log] uses whichever exists, and the [Manager] at the part's leader converts between them.
//
// # Rules
//
// A consumer is paused, and its members wait (gate.HeldPulls), while its group is assigned to another region. Only a
// paused consumer may be repositioned (ResetConsumer, PositionConsumer), because its first entries would otherwise go to a
// member. Clients' own consumers are left unchanged until ConvertDurable.
//
// The info of a paused consumer shows a stale position. The current one is in geomq group show.
//
// # Failure
//
// A change is stored before its method returns. Every step can be interrupted and repeated.
package consumers
