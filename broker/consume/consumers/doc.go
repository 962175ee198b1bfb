// Package consumers manages the consumers on the parts of logs, all of which are cursors (package cursors). It serves the JetStream API
// through which clients create their own, and lets the workers of groups create, pause, position and remove theirs.
//
//	response, ok := manager.Answer(consumers.ParseRequest(endpoint, header, body))
//
//	l := manager.Log(id, admissions, end)
//	c, err := l.MakeConsumer(ctx, consumers.Config{Name: "billing", Topic: "orders.>"})
//
// # Rules
//
// A group's consumer is paused, and not admitted (gate.Admissions), while the group is assigned to another region. Only a
// paused consumer may be repositioned (PositionConsumer), because its first entries would otherwise go to a
// member. Clients' own consumers are left unchanged until ConvertDurable.
//
// The info of a paused consumer shows a stale position. The current one is in geomq group show.
//
// # Failure
//
// A change is stored before its method returns. Every step can be interrupted and repeated.
package consumers
