package doctor

import (
	"errors"
	"io/fs"

	"geomq/broker/upgrade"
)

// conversion reports a data directory that the next start will convert, or cannot use.
func (chk *checker) conversion() {
	data := chk.Node.Data
	pending, err := upgrade.Pending(data)
	switch {
	case errors.Is(err, fs.ErrPermission): // existingDir has reported that
	case err != nil:
		chk.add("data", Problem, "%v", err)
	case pending:
		chk.add("data", Notice, "%s has %d MiB of logs of an earlier release; the node converts them before it serves clients, and meanwhile needs up to "+
			"as much free space again plus 512 MiB for each broker of its region, and a cluster needs all its brokers on this release", data, upgrade.OldBytes(data)>>20)
	}
}
