package membudget

import (
	"math"
	"testing"
	"testing/fstest"
)

func TestCgroupLimit(t *testing.T) {
	const v2 = "30 20 0:26 / /cg rw shared:4 - cgroup2 cgroup2 rw\n"
	v1 := func(root string) string {
		return "31 20 0:27 / /cpu rw - cgroup cgroup rw,cpu\n32 20 0:28 " + root + " /mem rw - cgroup cgroup rw,memory\n"
	}
	type files = map[string]string
	for _, c := range []struct {
		name, groups, mounts string
		files                files
		want                 int64
	}{
		{"no cgroups", "", "", nil, unlimited},
		{"v2 in a container", "0::/\n", v2, files{"cg/memory.max": "500"}, 500},
		{"v2 without a limit", "0::/a\n", v2, files{"cg/a/memory.max": "max"}, unlimited},
		{"v2 below a lower limit", "0::/a/b/c\n", v2, files{"cg/a/b/c/memory.max": "900", "cg/a/b/memory.max": "max", "cg/a/memory.max": "500"}, 500},
		{"v2 throttled", "0::/a\n", v2, files{"cg/a/memory.max": "900", "cg/a/memory.high": "500"}, 500},
		{"v2 outside the namespace", "0::/../a\n", v2, files{"cg/memory.max": "500"}, unlimited},
		{"v1 beside v2", "4:memory:/a\n1:cpu:/b\n0::/\n", v1("/") + v2, files{"mem/a/memory.limit_in_bytes": "500", "mem/b/memory.limit_in_bytes": "1"}, 500},
		{"v1 without a limit", "4:memory:/\n", v1("/"), files{"mem/memory.limit_in_bytes": "9223372036854771712"}, unlimited},
		{"v1 in a container", "4:memory:/pod/a\n", v1("/pod/a"), files{"mem/memory.limit_in_bytes": "500"}, 500},
		{"v1 below a hidden limit", "4:memory:/pod/a\n", v1("/pod/a"), files{"mem/memory.stat": "rss 1\nhierarchical_memory_limit 500\ntotal_rss 2"}, 500},
		{"v1 of another container", "4:memory:/pod/ab\n", v1("/pod/a"), files{"mem/memory.limit_in_bytes": "500"}, unlimited},
	} {
		root := fstest.MapFS{"proc/self/cgroup": {Data: []byte(c.groups)}, "proc/self/mountinfo": {Data: []byte(c.mounts)}}
		for name, text := range c.files {
			root[name] = &fstest.MapFile{Data: []byte(text + "\n")}
		}
		if got := CgroupLimit(root, "/proc/self"); got != c.want {
			t.Errorf("%s: the limit is %d, want %d", c.name, got, c.want)
		}
	}
}

func TestLowestLimitApplies(t *testing.T) {
	for _, c := range []struct {
		option, runtime, cgroup int64
		want                    Limit
	}{
		{0, math.MaxInt64, unlimited, Limit{}},
		{5, 5, 5, Limit{5, FromOption}},
		{0, 4, 5, Limit{4, FromRuntime}},
		{6, math.MaxInt64, 5, Limit{5, FromCgroup}},
	} {
		if got := lowest(Limit{c.option, FromOption}, Limit{c.runtime, FromRuntime}, Limit{c.cgroup, FromCgroup}); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
