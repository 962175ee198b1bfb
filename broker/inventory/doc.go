// Package inventory lists the logs that the brokers of a cluster hold.
//
//	logs, err := v.CommitLogs(ctx) // as last reported by their leaders
//	copies, err := v.OwnCopies() // from this broker's local files
//
// No call waits for a dead broker. A log whose leader does not respond is listed with its last known state. An
// Inventory is safe for concurrent use.
package inventory
