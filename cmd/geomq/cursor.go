package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"geomq/client"
	"geomq/internal/sys"
)

// loadCursor reads a file written by saveCursor. A missing file is an empty cursor.
func loadCursor(path string) (client.Cursor, error) {
	if path == "" {
		return nil, nil
	}
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the cursor: %w", err)
	}
	var cursor client.Cursor
	if err := json.Unmarshal(text, &cursor); err != nil {
		return nil, fmt.Errorf("%s is not a valid cursor: %w; delete it to start at --from", path, err)
	}
	return cursor, nil
}

// saveCursor replaces the file atomically.
func saveCursor(path string, cursor client.Cursor) error {
	text, err := json.Marshal(cursor)
	if err != nil {
		return fmt.Errorf("write the cursor: %w", err)
	}
	if err := sys.ReplaceFile(path, text); err != nil {
		return fmt.Errorf("save the cursor: %w", err)
	}
	return nil
}
