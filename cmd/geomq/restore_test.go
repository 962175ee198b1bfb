package main

import (
	"strings"
	"testing"

	"geomq/configs"
	"geomq/internal/tool/backup"
)

func TestRestoreNamesTheAdvertisedAdminAddress(t *testing.T) {
	cfg := configs.Defaults()
	cfg.Listen.Admin, cfg.Advertise.Admin = "0.0.0.0:8300", "a.example.com:8300"
	lines := restoredLines(&backup.Index{}, nil, []*configs.Config{&cfg}, []string{"geomq.yaml"}, nil, 0)
	contains(t, strings.Join(lines, "\n"), "--admin http://a.example.com:8300")
}
