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
package settings
