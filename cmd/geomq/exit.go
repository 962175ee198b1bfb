package main

import (
	"errors"
	"fmt"

	"github.com/spf13/pflag"

	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	"geomq/internal/tool/carotation"
)

// Exit codes, documented in doc.go.
const (
	exitOK      = 0
	exitFailed  = 1
	exitUsage   = 2
	exitNotSafe = 3
	exitProblem = 4
	exitRefused = 5
	exitKilled  = 130
)

// usageError reports an invalid command line.
type usageError struct{ err error }

func (e *usageError) Error() string { return e.err.Error() }
func (e *usageError) Unwrap() error { return e.err }

func usagef(format string, args ...any) error { return &usageError{fmt.Errorf(format, args...)} }

// allowed describes the valid values of each flag type.
var allowed = map[string]string{
	"bool": "true or false", "int": "a whole number", "uint64": "a non-negative whole number", "float64": "a number",
	"duration": "a duration such as 500ms, 30s or 2h", "durationSlice": "durations such as 1s,30s,5m",
}

// explainUsage replaces a flag parser's error with a description of the valid values.
func explainUsage(err error) string {
	if invalid, ok := errors.AsType[*pflag.InvalidValueError](err); ok {
		if takes, known := allowed[invalid.GetFlag().Value.Type()]; known {
			return fmt.Sprintf("--%s takes %s, not %q", invalid.GetFlag().Name, takes, invalid.GetValue())
		}
	}
	return err.Error()
}

// quietExit ends a command with an exit code and no further output.
type quietExit struct{ code int }

func (e *quietExit) Error() string { return fmt.Sprintf("exit code %d", e.code) }

func exitCode(err error) int {
	var usage *usageError
	var quiet *quietExit
	switch {
	case err == nil:
		return exitOK
	case errors.As(err, &quiet):
		return quiet.code
	case errors.As(err, &usage):
		return exitUsage
	case nothingChanged(err):
		return exitRefused
	}
	return exitFailed
}

// errDeclined means that the user did not confirm an operation.
var errDeclined = errors.New("nothing was changed")

// nothingChanged reports whether err means that an operation was refused before it made any change.
func nothingChanged(err error) bool {
	var reported *apiclient.Error
	refused := errors.As(err, &reported) && (errors.Is(err, api.ErrRefused) || errors.Is(err, api.ErrForbidden))
	return refused || errors.Is(err, errDeclined) || errors.Is(err, errNothingDone) || errors.Is(err, carotation.ErrTooEarly)
}

// errNothingDone means that a region found nothing to apply an operation to.
var errNothingDone = errors.New("nothing was changed")
