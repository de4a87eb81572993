// Command generate regenerates the sample stores by running real nats-server binaries. It is run from the root of the
// repository; see README.md of test/reference/samples.
package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"flag"
	"io/fs"
	"log"
	"os"
	"path/filepath"
	"strings"

	"github.com/midge-nats/midge/test/reference/samples"
)

// encryptionKey is the key of all encrypted samples.
const encryptionKey = "a key for samples only"

// sampleSpec says how a sample is made. Its name starts with the release that makes it.
type sampleSpec struct {
	name, note string
	make       func(*sampleJob)
	cipher     string
	small      bool // omit the streams that only demonstrate further features
}

var recipes = []sampleSpec{
	{name: "2.9-plain", make: makeCleanShutdownSample, note: "stopped in order"},
	{name: "2.9-aes", make: makeCleanShutdownSample, cipher: "aes", small: true, note: "encrypted, stopped in order"},
	{name: "2.9-killed", make: makeKilledServerSample, small: true, note: "kill -9 right after the last acknowledgement"},
	{
		name: "2.9-upgraded", make: makeUpgradeSample, small: true,
		note: "written by 2.9, then started once by 2.15, some more messages and deletes, stopped in order",
	},
	{name: "2.9-backup", make: makeBackupSample, note: "nats account backup"},
	{name: "2.11-plain", make: makeCleanShutdownSample, note: "stopped in order; PACKED is compressed"},
	{name: "2.11-chacha", make: makeCleanShutdownSample, cipher: "chachapoly", small: true, note: "encrypted, stopped in order"},
	{name: "2.11-lostkey", make: makeLostKeySample, cipher: "aes", note: "encrypted, kill -9, started again, stopped in order: the server has " +
		"overwritten meta.key and cannot read meta.inf any more; what is expected here is what it had before the stop"},
	{name: "2.11-backup", make: makeBackupSample, note: "nats account backup"},
	{name: "2.15-plain", make: makeCleanShutdownSample, note: "stopped in order; PACKED is compressed"},
	{name: "2.15-chacha", make: makeCleanShutdownSample, cipher: "chachapoly", note: "encrypted and compressed, stopped in order"},
	{name: "2.15-aes", make: makeCleanShutdownSample, cipher: "aes", small: true, note: "encrypted, stopped in order"},
	{name: "2.15-killed", make: makeKilledServerSample, small: true, note: "kill -9 right after the last acknowledgement"},
	{name: "2.15-torn", make: makeTornWriteSample, small: true, note: "as 2.15-killed, then the newest block of ORDERS cut by 5 bytes"},
	{name: "2.15-accounts", make: makeAccountsSample, note: "two accounts, SHOP and BANK"},
	{
		name: "2.15-cluster", make: makeClusterSample,
		note: "a stream with three replicas and one with one; the directories of all three servers, stopped in order",
	},
	{name: "2.15-backup", make: makeBackupSample, note: "nats account backup"},
}

// The programs that make samples.
var (
	releases = map[string]*string{
		"2.9":  flag.String("2.9", "", "`path` of a nats-server 2.9"),
		"2.11": flag.String("2.11", "", "`path` of a nats-server 2.11, before 2.11.12"),
		"2.15": flag.String("2.15", "", "`path` of a nats-server 2.15"),
	}
	natsCommand = flag.String("nats", "", "`path` of the nats command, for backups")
)

func main() {
	only := flag.String("only", "", "make only the samples whose name contains this `text`")
	out := flag.String("out", "test/reference/samples/testdata", "the `directory` of the archives")
	flag.Parse()
	for _, r := range recipes {
		switch {
		case !strings.Contains(r.name, *only):
		case !r.hasRequiredBinaries():
			log.Printf("%s stays as it is: a program that it needs is not named", r.name)
		default:
			check(os.WriteFile(filepath.Join(*out, r.name+".tar.gz"), r.generate(), 0o644))
			log.Printf("made %s", r.name)
		}
	}
}

func (r sampleSpec) release() string {
	release, _, _ := strings.Cut(r.name, "-")
	return release
}

// hasRequiredBinaries reports whether the binaries needed to generate the sample are available.
func (r sampleSpec) hasRequiredBinaries() bool {
	return *releases[r.release()] != "" &&
		(samples.KindOf(r.name) != samples.Backup || *natsCommand != "") &&
		(r.name != "2.9-upgraded" || *releases["2.15"] != "")
}

// generate makes a sample and returns its archive.
func (r sampleSpec) generate() []byte {
	j := newJob(r)
	defer j.cleanUp()
	r.make(j)
	j.expect.write(filepath.Join(j.sampleDir, samples.ExpectFile))
	return archiveFiles(os.DirFS(j.sampleDir))
}

// archiveFiles archives files without their owners and times.
func archiveFiles(dir fs.FS) []byte {
	var archive bytes.Buffer
	compressor := must(gzip.NewWriterLevel(&archive, gzip.BestCompression))
	files := tar.NewWriter(compressor)
	check(fs.WalkDir(dir, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		data := must(fs.ReadFile(dir, name))
		check(files.WriteHeader(&tar.Header{Name: name, Mode: 0o644, Size: int64(len(data))}))
		_, err = files.Write(data)
		return err
	}))
	check(files.Close())
	check(compressor.Close())
	return archive.Bytes()
}

// check panics on an error. Unlike an exit, the panic lets deferred calls stop the job's servers.
func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}
