//go:build deploy && linux

package aws

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/internal/testing/pgtest"
	"github.com/sluice-iot/sluice/internal/testing/tlstest"
)

// database is PostgreSQL as RDS has it: TLS only, and a master user who is no superuser. nil: the environment has none.
type database struct {
	server *pgtest.Server
	ca     *tlstest.Authority
	dir    string
	master string // password
}

func newDatabase(t *testing.T, edge string) *database {
	d := &database{ca: tlstest.New(t), dir: "/run/database"}
	must(t, os.Mkdir(d.dir, 0o755))
	must(t, os.WriteFile(filepath.Join(d.dir, "hba"), []byte("host all postgres 127.0.0.1/32 trust\nhostssl all all all scram-sha-256\n"), 0o644))
	d.server = pgtest.Start(t, pgtest.Options{Settings: []string{
		"hba_file = '/run/database/hba'", "ssl_cert_file = '/run/database/rds.pem'", "ssl_key_file = '/run/database/rds.key'",
	}})
	l, err := net.Listen("tcp", edge+":5432")
	must(t, err)
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer client.Close()
				if server, err := net.Dial("tcp", d.server.Addr()); err == nil {
					go func() { io.Copy(server, client); server.Close() }()
					io.Copy(client, server)
				}
			}()
		}
	}()
	return d
}

func (d *database) authority() string {
	if d == nil {
		return ""
	}
	text, _ := os.ReadFile(d.ca.Path("ca.pem"))
	return string(text)
}

func (d *database) create(c *cloud, q call) (err error) {
	host := q.field("Address")
	d.ca.Issue("rds", 2, "", host)
	d.master = rand.Text() // moto's secret names another user than the one that was asked for
	_, err = shell(`install -o postgres -m 600 "$1" "$2" /run/database; aws secretsmanager put-secret-value --secret-id "$3" --secret-string "$4"`,
		d.ca.Path("rds.pem"), d.ca.Path("rds.key"), q.field("SecretArn"), fmt.Sprintf(`{"username":%q,"password":%q}`, q.Get("MasterUsername"), d.master))
	if err != nil {
		return err
	}
	conn, err := pgx.Connect(context.Background(), d.server.URL("postgres"))
	if err != nil {
		return err
	}
	defer conn.Close(context.Background())
	for _, statement := range []string{
		fmt.Sprintf("create role %s login createrole createdb password $p$%s$p$", q.Get("MasterUsername"), d.master),
		"alter system set ssl = on", "select pg_reload_conf()",
	} {
		_, failed := conn.Exec(context.Background(), statement)
		err = errors.Join(err, failed)
	}
	return errors.Join(err, c.name(host))
}

func (d *database) count(query string) (n int, err error) {
	conn, err := pgx.Connect(context.Background(), d.server.URL("telemetry"))
	if err != nil {
		return 0, err
	}
	defer conn.Close(context.Background())
	err = conn.QueryRow(context.Background(), query).Scan(&n)
	return n, err
}
