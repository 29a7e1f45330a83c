module franz-go-against-serve

go 1.26.0

require github.com/twmb/franz-go v1.22.3
