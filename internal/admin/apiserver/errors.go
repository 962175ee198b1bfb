package apiserver

import (
	"errors"
	"net/http"

	"geomq/internal/admin/api"
)

// ErrConfig means that a Config is invalid.
var ErrConfig = errors.New("admin server is not configured")

// classify maps an error to an HTTP status and an error code.
func classify(err error) (status int, code string) {
	switch {
	case errors.Is(err, api.ErrNotFound):
		return http.StatusNotFound, api.CodeNotFound
	case errors.Is(err, api.ErrBadRequest):
		return http.StatusBadRequest, api.CodeBadRequest
	case errors.Is(err, api.ErrElsewhere):
		return http.StatusMisdirectedRequest, api.CodeElsewhere
	case errors.Is(err, api.ErrForbidden):
		return http.StatusForbidden, api.CodeForbidden
	case errors.Is(err, api.ErrRefused):
		return http.StatusConflict, api.CodeRefused
	case errors.Is(err, api.ErrNotReady):
		return http.StatusServiceUnavailable, api.CodeNotReady
	}
	return http.StatusInternalServerError, api.CodeInternal
}

// fail responds with err.
func fail(w http.ResponseWriter, err error) {
	status, code := classify(err)
	api.WriteError(w, status, code, err.Error())
}
