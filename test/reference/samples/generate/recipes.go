package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// globalAccount is the account of a server that has no others.
const globalAccount = "$G"

// startFilledServer starts a server and gives it the usual streams.
func (j *sampleJob) startFilledServer() (*server, *contentWriter) {
	s := j.startServer(j.name, "")
	w := newWriter(s.connect())
	w.createStreams(j.release(), j.small)
	return s, w
}

// saveStoreAndExpectation saves a server's store as the sample, and records what the server reports about its contents.
func (j *sampleJob) saveStoreAndExpectation(s *server, w *contentWriter) {
	j.saveStore(s, ".")
	s.start()
	j.expect.Accounts[globalAccount] = readStreams(s.connect(), w.outstanding)
}

func makeCleanShutdownSample(j *sampleJob) {
	s, w := j.startFilledServer()
	s.stop()
	j.saveStoreAndExpectation(s, w)
}

func makeKilledServerSample(j *sampleJob) { j.saveStoreAndExpectation(j.fillAndKill()) }

func (j *sampleJob) fillAndKill() (*server, *contentWriter) {
	s, w := j.startFilledServer()
	w.publish("orders.new.1", "the last one before the kill")
	w.delete("ORDERS", 70)
	w.publish("orders.new.1", "truly the last one before the kill")
	s.signalAndWait(syscall.SIGKILL)
	return s, w
}

func makeTornWriteSample(j *sampleJob) {
	s, w := j.fillAndKill()
	dir, newest := filepath.Join(s.storeDir, "jetstream", globalAccount, "streams", "ORDERS", "msgs"), 0
	for _, entry := range must(os.ReadDir(dir)) {
		if number, ok := strings.CutSuffix(entry.Name(), ".blk"); ok {
			newest = max(newest, must(strconv.Atoi(number)))
		}
	}
	block := filepath.Join(dir, fmt.Sprintf("%d.blk", newest))
	check(os.Truncate(block, must(os.Stat(block)).Size()-5))
	j.saveStoreAndExpectation(s, w)
}

func makeUpgradeSample(j *sampleJob) {
	s, w := j.startFilledServer()
	s.stop()
	s.program = *releases["2.15"]
	s.start()
	newer := newWriter(s.connect())
	newer.publish("orders.new.1", "written by the newer server")
	newer.delete("ORDERS", 70)
	s.stop()
	j.saveStoreAndExpectation(s, w)
}

// makeLostKeySample generates a store that has lost an encryption key through a bug in nats-server 2.10.0 to 2.11.11
// and 2.12.0 to 2.12.3.
func makeLostKeySample(j *sampleJob) {
	s := j.startServer(j.name, "")
	w := newWriter(s.connect())
	w.createOrders("ORDERS", "")
	w.createStream("CALM", `"subjects":["calm"]`)
	w.publish("calm", "this stream is found again")
	s.signalAndWait(syscall.SIGKILL)
	s.start()
	w = newWriter(s.connect())
	w.publish("orders.new.1", "after the kill")
	w.awaitStateFiles()
	j.expect.Accounts[globalAccount] = readStreams(w.nc, nil)
	s.stop()
	j.saveStore(s, ".")
	s.start()
	j.expect.Note += fmt.Sprintf("; streams it finds afterwards: %v", streamNames(s.connect()))
}

func makeAccountsSample(j *sampleJob) {
	s := j.startServer(j.name, `accounts {
		SHOP { jetstream: enabled, users: [{user: shop, password: shop}] }
		BANK { jetstream: enabled, users: [{user: bank, password: bank}] }
	}`)
	users := []string{"shop", "bank"}
	for _, user := range users {
		w := newWriter(s.connect(nats.UserInfo(user, user)))
		w.createStream("ORDERS", `"subjects":["orders"]`)
		w.publish("orders", "an order of "+user)
	}
	s.stop()
	j.saveStore(s, ".")
	s.start()
	for _, user := range users {
		j.expect.Accounts[strings.ToUpper(user)] = readStreams(s.connect(nats.UserInfo(user, user)), nil)
	}
}

func makeClusterSample(j *sampleJob) {
	addrs := []string{freeAddr(), freeAddr(), freeAddr()}
	for i, addr := range addrs {
		j.startServer(fmt.Sprintf("n%d", i+1),
			fmt.Sprintf("cluster { name: samples, listen: %s, routes: [nats://%s] }", addr, strings.Join(addrs, ", nats://")))
	}
	w := newWriter(j.servers[0].connect())
	streamNames(w.nc) // only the meta leader responds to this
	w.createStream("SINGLE", `"subjects":["single.*"]`)
	w.publish("single.a", "one copy")
	w.createStream("TRIPLE", `"subjects":["triple.*"],"num_replicas":3`)
	for i := 1; i <= 12; i++ {
		w.publish(fmt.Sprintf("triple.%d", i%3), orderText(i, 50+i*20), "N", strconv.Itoa(i))
	}
	w.delete("TRIPLE", 4, 12)
	w.createConsumer("TRIPLE", "audit", explicitAcks+`,"num_replicas":3`)
	w.fetch("TRIPLE", "audit", 5, acksBySeq{1: ack, 3: ack})
	bucket := must(w.js.CreateKeyValue(context.Background(), jetstream.KeyValueConfig{Bucket: "settings", History: 2, Replicas: 3}))
	must(bucket.PutString(context.Background(), "color", "red"))
	w.awaitStateFiles()
	for _, s := range j.servers {
		s.stop()
		j.saveStore(s, filepath.Base(s.storeDir))
	}
	for _, s := range j.servers {
		s.start()
	}
	j.expect.Accounts[globalAccount] = readStreams(j.servers[0].connect(), w.outstanding)
}

// makeBackupSample generates a backup. The expected contents come from restoring it on a fresh server of the same
// release.
func makeBackupSample(j *sampleJob) {
	s, w := j.startFilledServer()
	dir := filepath.Join(j.sampleDir, "backup")
	j.runNATSCLI(s, "account", "backup", dir, "--consumers", "--force")
	fresh := j.startServer("restored", "")
	nc := fresh.connect()
	j.runNATSCLI(fresh, "account", "restore", dir)
	j.expect.Accounts[globalAccount] = readStreams(nc, w.outstanding)
}
