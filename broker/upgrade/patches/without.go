package patches

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/mirror"
)

// Without returns the body of a message of Stream without the entries for which erase returns true. It decodes only the patches of
// the logs that concerns accepts.
func Without(m *entry.Entry, concerns func(geo.CommitLog) bool, erase func(geo.CommitLog, *entry.Entry) bool) ([]byte, error) {
	key := keyOf(m)
	fields := strings.Split(key, "/")
	id, notLog := geo.ParseCommitLog(fields[0])
	if len(fields) != 4 || notLog != nil || !concerns(id) {
		return m.Body, nil
	}
	block, err := strconv.ParseUint(fields[1], 10, 64)
	p := Patch{Log: id, Block: geo.Block(block)}
	if err == nil {
		err = p.addPart(m.Body)
	}
	if err != nil {
		return nil, fmt.Errorf("the patch %s is invalid: %w", key, err)
	}
	all := len(p.Entries)
	kept := slices.DeleteFunc(p.Entries, func(e entry.Entry) bool { return erase(id, &e) })
	if len(kept) == all {
		return m.Body, nil
	}
	header, _, _ := cutField(m.Body) // addPart has decoded it
	body := appendField(nil, header)
	for i := range kept {
		var packer mirror.Packer
		packer.Add(&kept[i])
		body = appendField(body, mirror.Encode(nil, packer.Pack(mirror.Zstd)))
	}
	return body, nil
}

func appendField(b, field []byte) []byte {
	return append(binary.AppendUvarint(b, uint64(len(field))), field...)
}
