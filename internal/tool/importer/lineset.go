package importer

// lineSet holds line numbers, one bit each. A nil lineSet is empty.
type lineSet map[int]uint64

func (s lineSet) add(line int) { s[line/64] |= 1 << (line % 64) }

func (s lineSet) has(line int) bool { return s[line/64]&(1<<(line%64)) != 0 }
