package cursors

import (
	"context"
	"errors"
)

// ErrPipelineBroken means that the earlier changes of a pipeline may be lost. The caller must read the state again.
var ErrPipelineBroken = errors.New("the leader has changed during a series of updates")

type pipelineKey struct{}

// Pipeline lets a caller make several changes without waiting until each is stored. It is not safe for concurrent use.
//
// A writer that stores changes in order loses at most the last ones when it fails. A later change must then not reach its
// successor, which may not have the earlier ones. All changes of a pipeline therefore go to the same writer.
type Pipeline struct {
	writer any // nil before the first change
}

// BeginPipeline returns a context whose operations form a new pipeline.
func BeginPipeline(ctx context.Context) context.Context {
	return context.WithValue(ctx, pipelineKey{}, &Pipeline{})
}

// pipelineOf returns the pipeline of a context, or nil.
func pipelineOf(ctx context.Context) *Pipeline {
	p, _ := ctx.Value(pipelineKey{}).(*Pipeline)
	return p
}

// Pin records that writer has accepted a change.
func (p *Pipeline) Pin(writer any) { p.writer = writer }

// Check returns ErrBroken if another writer has accepted a change. p may be nil.
func (p *Pipeline) Check(writer any) error {
	if p != nil && p.writer != nil && p.writer != writer {
		return ErrPipelineBroken
	}
	return nil
}
