package main

// bom is the subset of a CycloneDX JSON document that is needed.
type bom struct {
	Format     string      `json:"bomFormat"`
	Spec       string      `json:"specVersion"`
	Version    int         `json:"version"`
	Metadata   metadata    `json:"metadata"`
	Components []component `json:"components"`
}

type metadata struct {
	Timestamp string    `json:"timestamp,omitempty"`
	Component component `json:"component"`
}

type component struct {
	Type     string   `json:"type"`
	Ref      string   `json:"bom-ref"`
	Name     string   `json:"name"`
	Version  string   `json:"version"`
	URL      string   `json:"purl"`
	Licenses []choice `json:"licenses"`
}

type choice struct {
	License license `json:"license"`
}

type license struct {
	ID string `json:"id"`
}

func document(version, date string, found []module) bom {
	b := bom{
		Format: "CycloneDX", Spec: "1.5", Version: 1,
		Metadata: metadata{Timestamp: date, Component: describe("application", module{path: "geomq", version: version, ids: []string{"Apache-2.0"}})},
	}
	for _, m := range found {
		b.Components = append(b.Components, describe("library", m))
	}
	return b
}

func describe(kind string, m module) component {
	url := "pkg:golang/" + m.path + "@" + m.version
	c := component{Type: kind, Ref: url, Name: m.path, Version: m.version, URL: url}
	for _, id := range m.ids {
		c.Licenses = append(c.Licenses, choice{license{id}})
	}
	return c
}
