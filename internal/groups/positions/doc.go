// Package positions stores the definitions of consumer groups and their progress in all regions.
//
// Definitions come from the control logs. Progress comes from the local consumers (Report) and from the updates of
// other regions (Handle). Duplicate and late updates are harmless. A Table is safe for concurrent use. It is saved to a
// file and loaded at startup; unsaved progress is received again from other regions, or the messages are processed
// again.
package positions
