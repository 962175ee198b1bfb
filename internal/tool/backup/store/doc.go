// Package store stores backup objects in a directory, a tar file or an S3 bucket.
//
//	s, err := store.Open(ctx, "s3://bucket/geomq")
//	defer store.Discard(s) // does nothing after Close
//	err = s.Put(ctx, "us-east/ORDERS/1", entries, -1)
//	err = s.Close()
//
// Names are slash-separated, and no element may start with a dot. A name must not be the parent directory of another.
//
// Put is atomic, even across crashes, and replaces an existing object. For directories and buckets, the object is
// durable when Put returns; a tar file is not durable until Close.
//
// A directory is created if its parent exists, and a tar file that is written must not exist yet. Their files are
// readable only by their owner.
//
// All methods are safe for concurrent use. A tar file serializes calls to Put.
//
// # S3 settings
//
// Open reads the variables and files of the AWS CLI, and a variable takes precedence over the profile. AWS_PROFILE
// selects the profile in ~/.aws/config and ~/.aws/credentials, or in AWS_CONFIG_FILE and AWS_SHARED_CREDENTIALS_FILE.
// A profile or services section that is named but does not exist is an error. The bucket must exist.
//
//   - The endpoint is AWS_ENDPOINT_URL_S3, AWS_ENDPOINT_URL, the endpoint_url of s3 in the profile's services section,
//     or the profile's endpoint_url. It has no path. The default is Amazon S3. For Google Cloud Storage, use
//     https://storage.googleapis.com and an HMAC key.
//   - The region is AWS_REGION, AWS_DEFAULT_REGION or the profile's region. By default, the server is asked.
//     If the server names another region for the bucket, that one is used.
//   - The profile's addressing_style under s3 is auto, path or virtual. The default, auto, puts the bucket's name in
//     the host for Amazon, Google and Alibaba, and in the path for other servers.
//   - AWS_CA_BUNDLE or the profile's ca_bundle adds CA certificates.
//
// This ~/.aws/config is for a server that requires the bucket's name in the host:
//
//	[default]
//	region = eu-1
//	services = storage
//	s3 =
//	  addressing_style = virtual
//
//	[services storage]
//	s3 =
//	  endpoint_url = https://objects.example.com
//
// # S3 credentials
//
// The first of these is used:
//
//  1. AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, with AWS_SESSION_TOKEN if it is set.
//  2. The profile's access key, SSO session or credential_process.
//  3. A web identity: AWS_ROLE_ARN, AWS_WEB_IDENTITY_TOKEN_FILE and optionally AWS_ROLE_SESSION_NAME, or the profile's
//     role_arn, web_identity_token_file and role_session_name. The STS endpoint is configured like that of S3, with
//     AWS_ENDPOINT_URL_STS. The role's credentials are renewed before they expire, with the token that is in the file
//     at that time.
//
// # Slow and unreliable networks
//
// Objects of 16 MiB or more are uploaded in parts of 16 MiB, one at a time. An upload takes up to 100 MiB of memory
// and no temporary file. A request may take any time, but fails if its connection is idle for a minute. Failed requests
// are retried with a backoff of up to 1.6 s: for 10 s in Open, and for 2 minutes afterwards. An interrupted download
// resumes where it stopped.
package store
