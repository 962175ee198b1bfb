// Package consumers manages the consumers of groups on the parts of logs. It creates, pauses, positions and removes them, and
// shows them to clients through the JetStream API, beside the clients' own consumers.
//
//	l := manager.Log(id, members, end)
//	c, err := l.MakeConsumer(ctx, consumers.Config{Name: "billing", Topic: "orders.>"})
//	acked, err := l.Acked("billing")
//
// The consumer of a group is a cursor (package cursors). Old data, a restore or an adoption can leave a JetStream consumer in its
// place. Until package upgrade has imported that, it can only be paused and described. Other operations wait for a few seconds,
// and then return cursors.ErrImporting.
//
// # Rules
//
// A consumer is paused, and its members wait (gate.HeldPulls), while its group is assigned to another region. Only a
// paused consumer may be repositioned (PositionConsumer), because its first entries would otherwise go to a
// member. Clients' own consumers are left unchanged until ConvertDurable.
//
// The info of a paused consumer shows a stale position. The current one is in geomq group show.
//
// # Failure
//
// A change is stored before its method returns. Every step can be interrupted and repeated. No cursor can be created before the
// stream that stores cursors exists.
package consumers
