package client

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

// These are the steps of package backup. Package internal/features/backup/host has their contracts.

func decimal(n uint64) []string { return []string{strconv.FormatUint(n, 10)} }

func backupPath(of v1.BackupSource, part string) string {
	return fmt.Sprintf("/api/v1/backup/shards/%d/%s", of.Shard, part)
}

// BackupDescription tells what a backup is of.
func (c *Client) BackupDescription(ctx context.Context, known uint64) (v1.BackupDescription, error) {
	return get[v1.BackupDescription](ctx, c, "/api/v1/backup", url.Values{"known": decimal(known)})
}

// BackupLog reads a piece of a shard's log. It is not repeated: the node has waited for a leader.
func (c *Client) BackupLog(ctx context.Context, q v1.BackupLogRequest) (v1.BackupLog, error) {
	return ask[v1.BackupLog](ctx, c, &call{method: http.MethodGet, path: backupPath(q.Source, "log"), once: true, query: url.Values{
		"cluster": {q.Cluster}, "after": decimal(q.After), "term": decimal(q.Term), "until": decimal(q.Until), "digest": {strconv.FormatBool(q.Digest)},
	}})
}

func (c *Client) backupStream(ctx context.Context, path string, query url.Values) (io.ReadCloser, error) {
	res, err := c.do(ctx, &call{method: http.MethodGet, path: path, query: query, once: true})
	if err != nil {
		return nil, err
	}
	return res.Body, nil
}

// BackupSnapshot opens the stream of a shard's state.
func (c *Client) BackupSnapshot(ctx context.Context, of v1.BackupSource) (io.ReadCloser, error) {
	return c.backupStream(ctx, backupPath(of, "snapshot"), url.Values{"cluster": {of.Cluster}})
}

// BackupFiles opens the stream of the files that have a range of a shard's log.
func (c *Client) BackupFiles(ctx context.Context, of v1.BackupSource, r v1.BackupRange) (io.ReadCloser, error) {
	return c.backupStream(ctx, backupPath(of, "files"), url.Values{"cluster": {of.Cluster}, "from": decimal(r.From), "to": decimal(r.To)})
}

// BackupFirmware opens the stream of a file of firmware.
func (c *Client) BackupFirmware(ctx context.Context, sha256 string) (io.ReadCloser, error) {
	return c.backupStream(ctx, "/api/v1/backup/firmware/"+url.PathEscape(sha256), nil)
}

func restoreStep[A any](ctx context.Context, c *Client, path, backup string, q any) (a A, err error) {
	body, err := json.Marshal(q)
	if err != nil {
		return a, fmt.Errorf("encode request: %w", err)
	}
	return ask[A](ctx, c, &call{
		method: http.MethodPost, path: path, query: url.Values{"backup": {backup}}, body: body, header: http.Header{"Content-Type": {"application/json"}},
	})
}

// BeginRestore makes empty nodes a cluster that waits for a backup.
func (c *Client) BeginRestore(ctx context.Context, q *v1.RestoreRequest) (v1.RestorePlan, error) {
	return restoreStep[v1.RestorePlan](ctx, c, "/api/v1/restore", q.Backup, q)
}

// FinishRestore starts that cluster.
func (c *Client) FinishRestore(ctx context.Context, q *v1.RestoreFinish) (v1.RestoreStarted, error) {
	return restoreStep[v1.RestoreStarted](ctx, c, "/api/v1/restore/finish", q.Backup, q)
}

// ReportBackup tells the cluster of a complete backup. It raises an alarm unless another is reported within maxAge, or that is 0.
// A negative maxAge, which needs feature level 23, satisfies only the default expectation of a daily backup.
func (c *Client) ReportBackup(ctx context.Context, maxAge time.Duration) error {
	query := url.Values{}
	if maxAge >= 0 {
		query.Set("max_age_seconds", fmt.Sprint(int64(maxAge/time.Second)))
	}
	_, err := ask[struct{}](ctx, c, &call{method: http.MethodPut, path: "/api/v1/backup/latest", query: query})
	return err
}

func (c *Client) restoreStream(ctx context.Context, path string, query url.Values, body io.Reader) error {
	_, err := ask[struct{}](ctx, c, &call{method: http.MethodPut, path: "/api/v1/restore/" + path, query: query, stream: body})
	return err
}

// RestoreFiles gives the replicas of a shard a stream of files.
func (c *Client) RestoreFiles(ctx context.Context, to v1.RestoreTarget, stream io.Reader) error {
	return c.restoreStream(ctx, fmt.Sprintf("shards/%d/files", to.Shard), url.Values{"backup": {to.Backup}}, stream)
}

// RestoreSnapshot gives them the stream of their state.
func (c *Client) RestoreSnapshot(ctx context.Context, to v1.RestoreTarget, stream io.Reader) error {
	return c.restoreStream(ctx, fmt.Sprintf("shards/%d/snapshot", to.Shard), url.Values{"backup": {to.Backup}}, stream)
}

// RestoreFirmware gives the cluster a file of firmware.
func (c *Client) RestoreFirmware(ctx context.Context, backup, sha256 string, size int64, file io.Reader) error {
	return c.restoreStream(ctx, "firmware/"+url.PathEscape(sha256), url.Values{"backup": {backup}, "size": decimal(uint64(size))}, file)
}
