//go:build slow && lint

package lint

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"

	monitoring "github.com/prometheus-operator/prometheus-operator/pkg/apis/monitoring/v1"
	"github.com/santhosh-tekuri/jsonschema/v6"
)

// The module that contains the Kubernetes schemas. It is not compiled.
const (
	validator = "sigs.k8s.io/kubectl-validate@v0.0.4"
	sum       = "h1:tGKuv0awYHn11Cb6KPsZKxUmHgavF46K3NvVH0Nse9U="
	version   = "1.30"
)

// schemas returns the directory of the Kubernetes schemas.
var schemas = sync.OnceValues(func() (string, error) {
	out, err := exec.Command("go", "mod", "download", "-json", validator).Output()
	var module struct{ Dir, Sum, Error string }
	if err := errors.Join(err, json.Unmarshal(out, &module)); err != nil || module.Sum != sum {
		return "", fmt.Errorf("cannot download %s, or its checksum differs: %w\n%s", validator, err, out)
	}
	return filepath.Join(module.Dir, "pkg/openapiclient/builtins", version), nil
})

// validate checks an object against the Kubernetes schema, rejecting unknown fields.
func validate(o object) error {
	api, kind := o["apiVersion"].(string), o["kind"].(string)
	if strings.HasPrefix(api, "monitoring.coreos.com/") {
		return validateOperator(o, kind)
	}
	dir, err := schemas()
	if err != nil {
		return err
	}
	group, at := "core", filepath.Join(dir, "api", api+".json")
	if name, number, grouped := strings.Cut(api, "/"); grouped {
		group, _, _ = strings.Cut(name, ".")
		api = number
		at = filepath.Join(dir, "apis", name, number+".json")
	}
	schema, err := compiled(at, fmt.Sprintf("io.k8s.api.%s.%s.%s", group, api, kind))
	if err != nil {
		return err
	}
	return schema.Validate(map[string]any(o))
}

func compiled(file, kind string) (*jsonschema.Schema, error) {
	all, err := (jsonschema.FileLoader{}).Load("file://" + file)
	if err != nil {
		return nil, err
	}
	disallowUnknownFields(all)
	compiler := jsonschema.NewCompiler()
	if err := compiler.AddResource("file://"+file, all); err != nil {
		return nil, err
	}
	return compiler.Compile("file://" + file + "#/components/schemas/" + kind)
}

// disallowUnknownFields makes every object type in a schema strict.
func disallowUnknownFields(schema any) {
	switch s := schema.(type) {
	case map[string]any:
		if _, named := s["properties"].(map[string]any); named && s["type"] == "object" {
			s["additionalProperties"] = false
		}
		for _, part := range s {
			disallowUnknownFields(part)
		}
	case []any:
		for _, part := range s {
			disallowUnknownFields(part)
		}
	}
}

// validateOperator strictly decodes a resource of the Prometheus operator.
func validateOperator(o object, kind string) error {
	into, known := map[string]any{"ServiceMonitor": &monitoring.ServiceMonitor{}, "PrometheusRule": &monitoring.PrometheusRule{}}[kind]
	if !known {
		return fmt.Errorf("%s is unknown", kind)
	}
	text, err := json.Marshal(o)
	if err != nil {
		return err
	}
	strict := json.NewDecoder(bytes.NewReader(text))
	strict.DisallowUnknownFields()
	return strict.Decode(into)
}
