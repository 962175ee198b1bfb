// Package settings holds the running configuration of a node as a watched value. It applies reloads and membership
// changes, and reports the changes that need a restart.
//
//	f := settings.New(deps, file)
//	f.Reload(configs.Load(path)) // an invalid file changes nothing
//	now, changed := f.Now()      // the effective configuration
//
// With GEOMQ_WATCH_CONFIG=true, a node checks its file and the secrets that it refers to every second. The file should
// then be replaced atomically, or the node may load a partly written one.
//
// The function reloadable in live.go defines which fields can change. Some jobs call Now each time. The node notifies
// the others, and reports failures with Applied.
//
// # Settings that delete data
//
// A node cannot tell whether its own file is new or outdated. An [Agreement] therefore asks the region's other nodes for
// their retention, topics, views and copies, and the effective configuration has the value that keeps most (hold.go).
// Answers are saved, and those of a node that has stopped count until an operator reloads this one.
//
// A node may have missed a change while it was down, cut off or frozen. Whatever deletes data checks
// [Agreement.MayDelete] first, which requires recent answers from all running nodes.
package settings
