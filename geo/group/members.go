package group

// BrokenOff is where a member says, with an entry's offset as text, that it has to break off
// the work on it, before it hands the entry back. The region's answer is that this delivery
// doesn't count for MaxDeliver.
func BrokenOff(stream, group string) string { return "GEOMQ.API.BROKENOFF." + stream + "." + group }
