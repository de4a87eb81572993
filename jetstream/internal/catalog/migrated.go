package catalog

import (
	"errors"

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/migrate"
)

// StartMigratedStream starts a stream that was migrated from a nats-server cluster. This server's replica was chosen as
// the stream's starting point, and the other servers catch up from it.
func (srv *Server) StartMigratedStream(b *migrate.BootstrapRequest) error {
	r := b.Replica
	c := srv.opt.Find(r.Account)
	if c == nil {
		return errors.New("the account is not in use")
	}
	ch := c.Begin(r.Stream)
	defer ch.End()
	m, _, err := layout.ReadStreamFile(srv.opt.FS, r.Dir)
	if err != nil || m.Migrated == nil || ch.state == open {
		return err
	}
	if len(b.Consumers)+len(b.DeletedConsumers) > 0 {
		if err := ch.cl.Migration.UpdateMigratedConsumers(r.Account, r.Dir, m.Config, b.Consumers, b.DeletedConsumers); err != nil {
			return err
		}
	}
	if r.Replicas <= 1 {
		// Clear the Migrated field, which would keep the stream closed.
		if err := layout.WriteStream(srv.opt.FS, r.Dir, m.StreamMeta, ""); err != nil {
			return err
		}
		ch.cl.Migrator.UntrackMigratedReplica(r)
		m.Migrated = nil
		ch.adopt(r.Dir, m)
		return nil
	}
	m.Config.Replicas = r.Replicas
	s, err := ch.open(spec{config: m.Config, created: m.Created, dir: r.Dir, isReplica: true})
	if err != nil {
		return err
	}
	rec := &meta.Record{
		ID: r.ID, Members: b.Servers, Created: s.Created, BootstrapServer: srv.opt.Name, Group: "S-" + r.ID,
		StoreIdentity: s.FileStore().Identity(), Migrated: &r.Migrated,
	}
	if err := ch.cl.Registrar.Assign(r.Account, rec, m.Config, true); err != nil {
		return errors.Join(err, ch.close(s, keepFiles))
	}
	ch.cl.Migrator.UntrackMigratedReplica(r)
	_, _, err = ch.joinGroup(s, rec, bootstrap)
	return err
}
