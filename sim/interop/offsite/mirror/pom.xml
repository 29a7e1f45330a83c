<!-- The MirrorMaker 2 that ours is compared with. -->
<project>
  <modelVersion>4.0.0</modelVersion><groupId>kafkasim</groupId><artifactId>mirror</artifactId><version>1</version>
  <dependencies>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>connect-mirror</artifactId><version>4.3.2</version></dependency>
    <dependency><groupId>org.slf4j</groupId><artifactId>slf4j-simple</artifactId><version>1.7.36</version></dependency>
  </dependencies>
</project>
