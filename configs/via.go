package configs

import (
	"maps"
	"slices"

	"geomq/geo"
	"go.yaml.in/yaml/v3"
)

// addressOverrides maps regions to addresses.
type addressOverrides struct{ at *map[geo.Region]string }

func addressOverridesOf(at *map[geo.Region]string) value { return addressOverrides{at} }

func (v addressOverrides) decode(d *decoder, path string, n *yaml.Node) {
	decodeByRegion(d, path, n, v.at, `{eu-west: "10.0.0.9:4222"}`, textOf[string])
}

// decodeByRegion decodes a mapping whose keys are regions.
func decodeByRegion[T any](d *decoder, path string, n *yaml.Node, into *map[geo.Region]T, example string, valueOf func(*T) value) {
	if n.Kind != yaml.MappingNode || n.ShortTag() != "!!map" {
		d.fail(path, "is %s, not a mapping; write e.g. %s", kindOf(n), example)
		return
	}
	if len(n.Content)/2 > maxRegions {
		d.fail(path, "lists %d regions, the limit is %d", len(n.Content)/2, maxRegions)
		return
	}
	*into = make(map[geo.Region]T, len(n.Content)/2)
	first := map[string]int{}
	for i := 0; i+1 < len(n.Content); i += 2 {
		key, item := n.Content[i], n.Content[i+1]
		at := join(path, keyOf(key))
		line, twice := first[key.Value]
		switch {
		case !isLiteral(key):
			d.report(at, key.Line, "the region is %s, not text; put it in quotes to use it as a string", kindOfKey(key))
			continue
		case twice:
			d.report(at, key.Line, "is a duplicate, first defined in line %d; keep one", line)
			continue
		}
		first[key.Value] = key.Line
		var decoded T
		d.read(at, key.Line, item, valueOf(&decoded))
		(*into)[geo.Region(key.Value)] = decoded
	}
}

// kindOfKey is like kindOf but also handles aliases.
func kindOfKey(n *yaml.Node) string {
	if n.Kind == yaml.AliasNode {
		return "an alias"
	}
	return kindOf(n)
}

func (v addressOverrides) encode() *yaml.Node {
	if *v.at == nil {
		return nil
	}
	n := &yaml.Node{Kind: yaml.MappingNode, Style: yaml.FlowStyle}
	for _, r := range slices.Sorted(maps.Keys(*v.at)) {
		n.Content = append(n.Content, textNode(string(r)), textNode((*v.at)[r]))
	}
	return n
}

func (c *Config) validateVia(ps *Problems) {
	for _, r := range slices.Sorted(maps.Keys(c.Link.Via)) {
		at := join("link.via", keyText(string(r)))
		switch {
		case r == c.Region:
			ps.add(at, "is this node's own region, to which it has no link; remove it")
		case string(r) == c.Node:
			ps.add(at, "is this node itself; remove it")
		case string(r) == c.Broker.Witness, slices.Contains(c.Broker.Nodes, string(r)):
			checkDialled(ps, at, c.Link.Via[r])
		case !slices.Contains(c.Sites(), r):
			ps.add(at, "%s is not one of the deployment's regions (%s)", quote(string(r)), list(c.Sites()))
		default:
			checkDialled(ps, at, c.Link.Via[r])
		}
	}
}
