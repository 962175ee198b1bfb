package configs

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Marshal encodes c as YAML with its defaults. Parse returns a Config equal to c after FillDefaults. The output
// contains the gossip key in plaintext, so protect the file. If c is invalid, the error is Problems.
func (c *Config) Marshal() ([]byte, error) {
	filled := *c
	filled.Logs = slices.Clone(c.Logs)
	filled.FillDefaults()
	if err := filled.Validate().Err(); err != nil {
		return nil, err
	}
	var out bytes.Buffer
	encoder := yaml.NewEncoder(&out)
	encoder.SetIndent(2)
	if err := encoder.Encode(literal(filled.fields().encode())); err != nil {
		return nil, fmt.Errorf("write the configuration: %w", err)
	}
	if err := encoder.Close(); err != nil {
		return nil, fmt.Errorf("write the configuration: %w", err)
	}
	return out.Bytes(), nil
}

// literal escapes references in n's values.
func literal(n *yaml.Node) *yaml.Node {
	n.Value = strings.ReplaceAll(n.Value, "${", "$${")
	for i, item := range n.Content {
		if n.Kind != yaml.MappingNode || i%2 == 1 { // keys are not expanded
			literal(item)
		}
	}
	return n
}
